#include "sink/columns.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "sink/database.h"
#include "sink/values.h"

/* Converts the JSON value v of field a to field b; ma and mb are the messages of their schemas. A member
 * whose field was pruned stays in the value, under the name that it had while it was hidden. */
static const char convert_function[] =
    "CREATE OR REPLACE FUNCTION pg_temp.maroon_convert(v jsonb, a jsonb, b jsonb, ma jsonb, mb "
    "jsonb, is_archive boolean, has_gap boolean)"
    " RETURNS jsonb LANGUAGE plpgsql IMMUTABLE AS $$"
    " DECLARE"
    "  integers text[] := '{bool,enum,int32,uint32,int64,uint64}';"
    "  digits text; fa jsonb; fb jsonb;"
    " BEGIN"
    "  IF a->'optional' <> b->'optional' AND NOT is_archive THEN"
    "   v := CASE WHEN b->'optional' = 'false' THEN coalesce(v, b->'default')"
    "             ELSE nullif(v, a->'default') END;"
    "  END IF;"
    "  IF v IS NULL THEN RETURN NULL; END IF;"
    "  IF b->'repeated' = 'true' AND jsonb_typeof(v) = 'array' THEN"
    "   RETURN (SELECT coalesce(jsonb_agg("
    "            pg_temp.maroon_convert(e, a, b - 'repeated', ma, mb, is_archive, has_gap) ORDER "
    "BY i), "
    "'[]')"
    "           FROM jsonb_array_elements(v) WITH ORDINALITY AS x(e, i));"
    "  END IF;"
    "  IF a->>'type' = ANY (integers) AND b->>'type' = ANY (integers) THEN"
    "   digits := coalesce((SELECT key FROM jsonb_each(a->'values') WHERE value = v LIMIT 1),"
    "                      CASE v WHEN 'true' THEN '1' WHEN 'false' THEN '0' END, v #>> '{}');"
    "   IF digits !~ '^-?[0-9]+$' THEN RETURN v; END IF;"
    "   RETURN CASE WHEN b->>'type' IN ('int64', 'uint64') THEN to_jsonb(digits)"
    "               WHEN b->>'type' = 'bool' THEN to_jsonb(digits <> '0')"
    "               ELSE coalesce(b->'values'->digits, digits::jsonb) END;"
    "  END IF;"
    "  fa := ma->(a->>'message')::int; fb := mb->(b->>'message')::int;"
    "  IF fa IS NULL OR fb IS NULL OR jsonb_typeof(v) <> 'object'"
    "     OR fb->>'name' IN ('google.protobuf.Struct', 'google.protobuf.Value') THEN RETURN v; END "
    "IF;"
    "  IF b->>'type' = 'map' THEN"
    "   fa := jsonb_path_query_first(fa, '$.fields[*] ? (@.number == 2)');"
    "   fb := jsonb_path_query_first(fb, '$.fields[*] ? (@.number == 2)');"
    "   RETURN (SELECT coalesce(jsonb_object_agg(key,"
    "            pg_temp.maroon_convert(value, fa, fb, ma, mb, is_archive, has_gap)), '{}') FROM "
    "jsonb_each(v));"
    "  END IF;"
    "  RETURN (SELECT (v - coalesce(array_agg(was) FILTER (WHERE was IS NOT NULL), '{}'))"
    "           || coalesce(jsonb_object_agg(name, value) FILTER (WHERE value IS NOT NULL), '{}')"
    "          FROM (SELECT x->>'jsonName' AS was,"
    "                 coalesce(y->>'jsonName', concat(x->>'name', '#', x->>'number')) AS name,"
    "                 CASE WHEN x IS NULL THEN nullif(y->'default', 'null')"
    "                 WHEN y IS NULL THEN v->(x->>'jsonName')"
    "                 ELSE pg_temp.maroon_convert(v->(x->>'jsonName'), x, y, ma, mb, is_archive, "
    "has_gap) "
    "END AS value"
    "                FROM jsonb_array_elements(fb->'fields') AS y"
    "                FULL JOIN jsonb_array_elements(fa->'fields') AS x ON x->'number' = y->'number'"
    "                 AND (NOT has_gap OR x->'name' = y->'name')"
    "                OFFSET 0) AS members);"
    " END $$;";

static bool is_number(enum value_type type) {
    return type <= VALUE_BOOL;
}

static bool is_time(enum value_type type) {
    return type == VALUE_TIMESTAMP || type == VALUE_DURATION;
}

bool column_is_convertible(const json_t *before, const json_t *after) {
    enum value_type from = value_element_type_of(before), to = value_element_type_of(after);
    if (member_flag(before, "repeated") != member_flag(after, "repeated"))
        return false;
    /* A hidden time becomes a plain message once no version declares it. */
    return from == to || (is_number(from) && is_number(to)) ||
           (is_time(from) && to == VALUE_JSON) || (from == VALUE_JSON && is_time(to));
}

const char *column_sql_type(const json_t *before, const json_t *after) {
    enum value_type type = value_type_of(after);
    if (before == NULL || type > VALUE_NUMERIC)
        return value_sql_type(type);
    for (enum value_type wider = type; wider <= VALUE_NUMERIC; wider++)
        if (strcmp(member_text(before, "sqlType"), value_sql_type(wider)) == 0)
            return value_sql_type(wider);
    return value_sql_type(type);
}

static void add_json(struct buffer *sql, const json_t *json) {
    char *text = json_dumps(json, JSON_COMPACT | JSON_ENCODE_ANY);
    sql_add(sql, "%L::jsonb", text != NULL ? text : "null");
    free(text);
}

static void add_default(struct buffer *sql, const json_t *field) {
    const json_t *value = json_object_get(field, "default");
    if (value == NULL || json_is_null(value)) {
        sql_add(sql, "NULL");
    } else if (value_type_of(field) == VALUE_JSON) {
        add_json(sql, value);
    } else {
        char *text = json_dumps(value, JSON_ENCODE_ANY);
        sql_add(sql, "%L", json_is_string(value) ? json_string_value(value) : text);
        free(text);
    }
}

/* The default fills existing rows. It is then dropped, so that the column stays empty after a prune. */
void column_add(struct buffer *sql, const char *table, const json_t *field) {
    const char *name = member_text(field, "sqlName");
    sql_add(sql, "ALTER TABLE %s ADD COLUMN %I %s DEFAULT ", table, name,
            member_text(field, "sqlType"));
    add_default(sql, field);
    sql_add(sql, "; ALTER TABLE %s ALTER COLUMN %I DROP DEFAULT;", table, name);
}

static bool same_member(const json_t *a, const json_t *b, const char *name) {
    const json_t *first = json_object_get(a, name), *second = json_object_get(b, name);
    return first == second || json_equal(first, second);
}

/* Whether all values of the two fields have the same JSON. `seen` has the pairs of messages that were compared. */
static bool same_json(const struct column_change *change, const json_t *a, const json_t *b,
                      json_t *seen) {
    if (!same_member(a, b, "type") || !same_member(a, b, "optional") ||
        !same_member(a, b, "values"))
        return false;
    if (json_object_get(a, "message") == NULL)
        return true;
    size_t from = (size_t)member_number(a, "message"), to = (size_t)member_number(b, "message");
    char pair[48];
    snprintf(pair, sizeof pair, "%zu %zu", from, to);
    if (json_object_get(seen, pair) != NULL)
        return true;
    json_object_set_new(seen, pair, json_true());
    const json_t *before = json_object_get(json_array_get(change->messages_before, from), "fields");
    const json_t *after = json_object_get(json_array_get(change->messages_after, to), "fields");
    if (change->has_gap && json_array_size(before) != json_array_size(after))
        return false;
    for (size_t i = 0; i < json_array_size(after); i++) {
        const json_t *field = json_array_get(after, i);
        const json_t *old = member_find(before, "number", json_object_get(field, "number"));
        if (old == NULL || !same_member(old, field, "jsonName") ||
            !same_json(change, old, field, seen))
            return false;
    }
    return true;
}

static void convert_json(struct buffer *sql, const char *table, const char *name,
                         const struct column_change *change) {
    json_t *seen = json_object();
    bool same = same_json(change, change->before, change->after, seen);
    json_decref(seen);
    if (same)
        return;
    struct buffer call = {0};
    const json_t *arguments[] = {change->before, change->after, change->messages_before,
                                 change->messages_after};
    sql_add(&call, "pg_temp.maroon_convert(%I", name);
    for (size_t i = 0; i < sizeof arguments / sizeof arguments[0]; i++) {
        sql_add(&call, ", ");
        add_json(&call, arguments[i]);
    }
    sql_add(&call, ", %s, %s)", change->is_archive ? "true" : "false",
            change->has_gap ? "true" : "false");
    sql_add(sql,
            "%s UPDATE %s SET %I = %s WHERE %I IS DISTINCT FROM %s;"
            "DROP FUNCTION pg_temp.maroon_convert;",
            convert_function, table, name, buffer_text(&call), name, buffer_text(&call));
    buffer_free(&call);
}

/* Maps the old text of each number to its new text, where they differ. */
static json_t *renamed_values(const struct column_change *change) {
    json_t *before = json_object_get(change->before, "values");
    json_t *after = json_object_get(change->after, "values");
    json_t *map = json_object(), *name;
    const char *number;
    json_object_foreach(before, number, name) {
        json_t *now = json_object_get(after, number);
        if (!json_equal(name, now))
            json_object_set_new(map, json_string_value(name),
                                now != NULL ? json_incref(now) : json_string(number));
    }
    json_object_foreach(after, number, name) {
        if (json_object_get(before, number) == NULL)
            json_object_set(map, number, name);
    }
    return map;
}

static void convert_number(struct buffer *sql, const char *table, const char *name,
                           const struct column_change *change) {
    const char *type = member_text(change->after, "sqlType");
    json_t *renamed = renamed_values(change);
    struct buffer map = {0};
    add_json(&map, renamed);
    const char *cast = value_type_of(change->before) == VALUE_BOOL ? "::int::text" : "::text";
    if (!same_member(change->before, change->after, "sqlType"))
        sql_add(sql,
                "ALTER TABLE %s ALTER COLUMN %I TYPE %s USING (coalesce(%s->>%I%s, %I%s)%s)::%s;",
                table, name, type, buffer_text(&map), name, cast, name, cast,
                value_type_of(change->after) == VALUE_BOOL ? " <> '0'" : "", type);
    else if (json_object_size(renamed) > 0 && member_flag(change->after, "isKey") &&
             !change->is_archive)
        /* Names may be swapped, and the primary key is checked row by row. No name starts with a space. */
        sql_add(sql,
                "UPDATE %s SET %I = ' ' || (%s->>%I) WHERE %s ? %I;"
                "UPDATE %s SET %I = ltrim(%I) WHERE starts_with(%I, ' ');",
                table, name, buffer_text(&map), name, buffer_text(&map), name, table, name, name,
                name);
    else if (json_object_size(renamed) > 0)
        sql_add(sql, "UPDATE %s SET %I = %s->>%I WHERE %s ? %I;", table, name, buffer_text(&map),
                name, buffer_text(&map), name);
    buffer_free(&map);
    json_decref(renamed);
}

static void convert_time(struct buffer *sql, const char *table, const char *name,
                         enum value_type from, enum value_type to) {
    sql_add(sql, "ALTER TABLE %s ALTER COLUMN %I TYPE %s USING ", table, name, value_sql_type(to));
    if (to == VALUE_JSON) {
        const char *whole = from == VALUE_TIMESTAMP ? "floor" : "trunc";
        sql_add(
            sql,
            "nullif(jsonb_strip_nulls(jsonb_build_object("
            "'seconds', %s(extract(epoch FROM %I))::text, "
            "'nanos', ((extract(epoch FROM %I) - %s(extract(epoch FROM %I))) * 1e9)::int)), '{}');",
            whole, name, name, whole, name);
    } else {
        sql_add(sql,
                "%s((%I->>'seconds') || ' s ' || (%I->>'nanos')::int / 1000 || ' us')::interval;",
                to == VALUE_TIMESTAMP ? "timestamptz 'epoch' + " : "", name, name);
    }
}

void column_convert(struct buffer *sql, const char *table, const struct column_change *change) {
    const char *name = member_text(change->after, "sqlName");
    enum value_type from = value_type_of(change->before), to = value_type_of(change->after);
    bool was_optional = member_flag(change->before, "optional");
    bool is_optional = member_flag(change->after, "optional");
    if (from == VALUE_JSON && to == VALUE_JSON) {
        convert_json(sql, table, name, change);
        return;
    }
    if (is_optional && !was_optional && !change->is_archive) {
        sql_add(sql, "UPDATE %s SET %I = NULL WHERE %I = ", table, name, name);
        add_default(sql, change->before);
        sql_add(sql, ";");
    }
    if (is_number(to))
        convert_number(sql, table, name, change);
    else if (from != to)
        convert_time(sql, table, name, from, to);
    if (was_optional && !is_optional && !change->is_archive) {
        sql_add(sql, "UPDATE %s SET %I = ", table, name);
        add_default(sql, change->after);
        sql_add(sql, " WHERE %I IS NULL;", name);
    }
}
