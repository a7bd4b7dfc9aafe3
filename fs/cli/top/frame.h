/* frame.h - what `quorumfs top` shows: lines of text, made of two readings of status.json.
 *
 * Leaves to others: reading (command.c), the terminal (screen.h). Pure functions, any thread.
 */
#pragma once

#include <json-glib/json-glib.h>

G_BEGIN_DECLS

typedef enum { TOP_PLAIN, TOP_HEADER, TOP_GOOD, TOP_WARNING, TOP_BAD } TopStyle;

/* No control characters, and not wider than was asked for. */
typedef struct {
  char *text;
  TopStyle style;
  char *beside; /* what follows without a style; NULL: nothing */
} TopLine;

/* of nodes */
typedef enum { TOP_BY_NUMBER, TOP_BY_LAG, TOP_BY_KEYS, TOP_BY_SIZE, TOP_SORTS } TopSort;

typedef struct {
  JsonObject *former, *now; /* former NULL: there is only one reading, and no rates */
  double seconds;           /* between the two */
  const char *mountpoint;
  const char *notice; /* in place of the verdict, which may be old; NULL: none */
  TopSort sort;
  gboolean help;
  guint width, height; /* columns; lines, 0: all that there are */
} TopView;

#define TOP_KEYS_PLAIN 10 /* so many keys without a height */

/* Element-type TopLine. */
GPtrArray *top_frame_new(const TopView *view);

G_END_DECLS
