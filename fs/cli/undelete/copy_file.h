/* copy_file.h - makes one file like another. Each function returns 0 or an errno. Any thread. */
#pragma once

#include <glib.h>
#include <sys/stat.h>

G_BEGIN_DECLS

typedef struct {
  int from, to; /* open directories */
  const char *name;
  struct stat st; /* of the name in `from` */
  /* What is made in `to` gets this process's user and group, and no access list. */
  gboolean inherits_nothing;
  gboolean is_in_draft; /* `to` is a draft, or lies in one: the file needs no draft of its own */
  gboolean is_private;  /* ... and no other user can make a name there */
} QfsLike;

/* Anything but a directory. EEXIST: the name is taken. A failure leaves nothing behind. */
int qfs_make_like(const QfsLike *like);
/* Gives the open file `to` the owner, extended attributes, mode and times of `from`. `has_mode`:
 * it has the owner and mode already. Who may not give files away keeps them. */
int qfs_make_attributes_like(int from, const struct stat *st, int to, gboolean has_mode);

/* A draft is a file or tree under a name of its own, until it is whole. Newly allocated. */
char *qfs_draft_name(void);
/* Gives it its name, unless that is taken. 0 or an errno. */
int qfs_draft_publish(int dir, const char *draft, const char *name);

G_END_DECLS
