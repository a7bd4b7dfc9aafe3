/* module.h - loads an optional feature from a shared library.
 *
 * A feature is a module so that the program needs and loads its libraries only when a mount uses
 * it. The program and a module share structure layouts, so both must come from the same build. A
 * build that lacks the libraries of a module does not have that module.
 */
#pragma once

#include <glib.h>

/* A hash of the code of the modules. It is compiled into the program and into each module, so that a
 * mismatch can be detected. */
extern const char qfs_module_build[];

typedef struct {
  const char *file;    /* The name of the shared library. */
  const char *symbol;  /* A structure whose first member points to the module's qfs_module_build. */
  const char *feature; /* For messages, such as "the etcd engine". */
  const char *option;  /* For messages: the mount option that needs the module. */
} QfsModule;

/* Returns the module's exported structure, which stays valid until the process ends. Returns NULL
 * and sets QFS_ENGINE_ERROR_FAILED if the module is missing, is from another build, or could have
 * been replaced by another user. Thread-safe. */
gconstpointer qfs_module_load(const QfsModule *module, GError **error);
