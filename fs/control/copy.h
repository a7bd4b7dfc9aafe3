/* copy.h - one open handle of .quorumfs/copy (fs/util/copy_message.h).
 *
 * It reads and writes records past all permissions. So only root and the user who mounted the store
 * may open it.
 *
 * Threading: any thread. While a request is carried out, other calls get EBUSY.
 */
#pragma once

#include "fs/control/control.h"
#include "fs/util/copy_message.h"

G_BEGIN_DECLS

typedef struct ControlCopy ControlCopy;

/* NULL: it is another file. */
ControlCopy *qfs_control_copy_of(QfsControlFile *file);

ControlCopy *control_copy_new(QfsControl *control, gboolean may_write);
/* Drops what was staged and not imported, as soon as no request is under way. */
void control_copy_free(ControlCopy *copy);
/* Takes the next bytes of a request. 0 or an errno. */
int control_copy_write(ControlCopy *copy, gconstpointer bytes, gsize len);
/* What the next read is going to do; *out_key is newly allocated. FALSE: it carries nothing out. */
gboolean control_copy_peek(ControlCopy *copy, QfsCopyVerb *out_verb, char **out_key);
/* EPROTO: the bytes were no request. */
void control_copy_read(ControlCopy *copy, off_t offset, gsize size, QfsControlReadDone done,
                       gpointer user_data);

G_END_DECLS
