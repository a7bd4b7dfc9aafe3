/* members.c - checks and reads the members of the input's objects. See members.h. */
#include "fs/cli/input/members.h"

#include <string.h>

static const char *const type_names[] = {
    [CLI_MEMBER_TEXT] = "a string",
    [CLI_MEMBER_BYTES] = "a string",
    [CLI_MEMBER_BASE64] = "a string in base64",
    [CLI_MEMBER_INTEGER] = "a whole number",
    [CLI_MEMBER_FLAG] = "true or false",
    [CLI_MEMBER_ARRAY] = "an array",
    [CLI_MEMBER_OBJECT] = "an object",
    [CLI_MEMBER_ANY] = "any value",
};

/* GLib's decoder would skip what it does not understand. */
static gboolean is_valid_base64(const char *text, gsize len) {
  const gsize digits = strspn(text, G_CSET_A_2_Z G_CSET_a_2_z G_CSET_DIGITS "+/");
  return len % 4 == 0 && len - digits <= 2 && strspn(text + digits, "=") == len - digits;
}

static gboolean is_integer(const json_t *value) {
  const char *text = json_string_value(value);
  if (text == NULL) {
    const double number = json_number_value(value);
    /* A double this large has no fraction. */
    return json_is_number(value) && (ABS(number) >= 0x1p53 || number == (double)(gint64)number);
  }
  const gsize sign = *text == '-', digits = strspn(text + sign, G_CSET_DIGITS);
  return digits > 0 && sign + digits == json_string_length(value);
}

static gboolean has_type(const json_t *value, CliMemberType type) {
  const char *text = json_string_value(value);
  switch (type) {
  case CLI_MEMBER_TEXT:
    return text != NULL && strlen(text) == json_string_length(value);
  case CLI_MEMBER_BYTES:
    return text != NULL;
  case CLI_MEMBER_BASE64:
    return text != NULL && is_valid_base64(text, json_string_length(value));
  case CLI_MEMBER_INTEGER:
    return is_integer(value);
  case CLI_MEMBER_FLAG:
    return json_is_boolean(value);
  case CLI_MEMBER_ARRAY:
    return json_is_array(value);
  case CLI_MEMBER_OBJECT:
    return json_is_object(value);
  case CLI_MEMBER_ANY:
    break;
  }
  return TRUE;
}

static const CliMember *find(const CliFormat *format, const char *name) {
  for (const CliMember *member = format->members; member->name != NULL; member++)
    if (*member->name == *name && strcmp(member->name, name) == 0)
      return member;
  return NULL;
}

static gboolean refuse(const CliJsonStream *stream, const CliFormat *format, const char *name,
                       gsize position) {
  const CliMember *member = find(format, name);
  g_autofree char *place =
      position > 0 ? g_strdup_printf("element %" G_GSIZE_FORMAT ": ", position) : g_strdup("");
  if (member == NULL)
    return cli_json_stream_refuse(stream, "%sunknown member \"%.100s\"%s", place, name,
                                  format->hint);
  return cli_json_stream_refuse(stream, "%s\"%s\" must be %s", place, name,
                                member->expected != NULL ? member->expected
                                                         : type_names[member->type]);
}

gboolean cli_members_check(const CliJsonStream *stream, const CliFormat *format, json_t *object,
                           gsize position) {
  if (!json_is_object(object))
    return cli_json_stream_refuse(stream, "element %" G_GSIZE_FORMAT " is not an object%s",
                                  position, format->hint);
  for (void *at = json_object_iter(object); at != NULL; at = json_object_iter_next(object, at)) {
    const CliMember *member = find(format, json_object_iter_key(at));
    const json_t *value = json_object_iter_value(at);
    if (member == NULL || !(json_is_null(value) || has_type(value, member->type)))
      return refuse(stream, format, json_object_iter_key(at), position);
  }
  return TRUE;
}

gboolean cli_member_refuse(const CliJsonStream *stream, const CliFormat *format, const char *name) {
  return refuse(stream, format, name, 0);
}

json_t *cli_member(const json_t *object, const char *name) {
  json_t *member = json_object_get(object, name);
  return json_is_null(member) ? NULL : member;
}

const char *cli_member_text(const json_t *object, const char *name) {
  return json_string_value(json_object_get(object, name));
}

GBytes *cli_member_bytes(const json_t *object, const char *name, gboolean is_base64) {
  const json_t *member = json_object_get(object, name);
  const char *text = json_string_value(member);
  gsize len = json_string_length(member);
  if (text == NULL || !is_base64)
    return text != NULL ? g_bytes_new(text, len) : NULL;
  guchar *data = g_base64_decode(text, &len);
  return g_bytes_new_take(data, len);
}

double cli_member_integer(const json_t *object, const char *name) {
  const json_t *member = json_object_get(object, name);
  return json_is_string(member) ? g_ascii_strtod(json_string_value(member), NULL)
                                : json_real_value(member);
}
