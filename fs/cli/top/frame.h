/* frame.h - builds the lines of text that `quorumfs top` displays from two successive readings
 * of status.json.
 *
 * Reading the file is done by command.c, and terminal handling by screen.h. This module performs
 * no I/O, cannot fail, and may be called from any thread.
 */
#pragma once

#include "fs/util/json_text.h"

typedef enum { TOP_PLAIN, TOP_HEADER, TOP_GOOD, TOP_WARNING, TOP_BAD } TopStyle;

/* One line of the display. It contains no control characters and fits the requested width. */
typedef struct {
  char *text;
  TopStyle style;
  char *right_column; /* Unstyled text displayed to the right of `text`; NULL if there is none. */
} TopLine;

/* Sort orders of the node table. */
typedef enum { TOP_BY_NUMBER, TOP_BY_LAG, TOP_BY_KEYS, TOP_BY_SIZE, TOP_SORTS } TopSort;

typedef struct {
  /* The previous and the latest contents of status.json. If `previous` is NULL, no rates are
   * shown. */
  json_t *previous, *now;
  double seconds; /* Time between the reads of `previous` and `now`. */
  const char *mountpoint;
  /* Message shown in place of the store's health when the status may be outdated, or NULL. */
  const char *notice;
  TopSort sort;
  gboolean help;
  gboolean is_terminal; /* The clock then shows the local time instead of UTC. */
  guint width, height;  /* Size in columns and lines. A height of 0 means unlimited. */
} TopView;

/* Number of most active keys to list when the display height is unlimited. */
#define TOP_KEYS_PLAIN 10

/* Builds one frame of the display. Returns a new array of TopLine, which the caller unrefs. */
GPtrArray *top_frame_new(const TopView *view);
