/* members.h - checks a JSON object of the input against the table of its format.
 *
 * A member that is null counts as absent, because jq and PowerShell write null for a missing one.
 */
#pragma once

#include "fs/cli/input/json_stream.h"
#include "fs/util/json_text.h"

typedef enum {
  CLI_MEMBER_TEXT,    /* A string without NUL bytes. */
  CLI_MEMBER_BYTES,   /* Any string. */
  CLI_MEMBER_BASE64,  /* A string in padded base64. */
  CLI_MEMBER_INTEGER, /* A whole number, which may be quoted. */
  CLI_MEMBER_FLAG,
  CLI_MEMBER_ARRAY,
  CLI_MEMBER_OBJECT,
  CLI_MEMBER_ANY,
} CliMemberType;

typedef struct {
  const char *name;
  CliMemberType type;
  const char *expected; /* Completes "must be" if the type alone says too little, or is NULL. */
} CliMember;

typedef struct {
  const CliMember *members; /* Ends with a NULL name. */
  const char *hint;         /* Follows the message about an unknown member. */
} CliFormat;

/* Returns TRUE if `object` is an object whose members are all in `format` and have their types. Otherwise
 * prints an error. `position` counts the elements of an array from 1, and is 0 outside one. */
gboolean cli_members_check(const CliJsonStream *stream, const CliFormat *format, json_t *object,
                           gsize position);
/* Prints what the member `name` of `format` must be, and returns FALSE. */
gboolean cli_member_refuse(const CliJsonStream *stream, const CliFormat *format, const char *name);

/* Returns a member, or NULL if it is absent. */
json_t *cli_member(const json_t *object, const char *name);

/* The following functions take an object that has passed the check. */

/* Returns a string, or NULL if it is absent. */
const char *cli_member_text(const json_t *object, const char *name);
/* Returns the bytes of a string, or NULL if it is absent. */
GBytes *cli_member_bytes(const json_t *object, const char *name, gboolean is_base64);
/* Returns an integer, rounded if it is large, or 0 if it is absent. */
double cli_member_integer(const json_t *object, const char *name);
