/* json_oracle.cc - see json_oracle.h. */
#define SIMDJSON_EXCEPTIONS 0

#include "json_oracle.h"

#include <simdjson.h>
#include <vector>

namespace dom = simdjson::dom;

static void flatten(dom::element element, gv_oracle_value value,
                    std::vector<gv_oracle_value> &values)
{
    dom::object object;
    dom::array array;
    std::string_view text;
    bool flag = false;
    value.kind = !element.get(object)         ? '{'
                 : !element.get(array)        ? '['
                 : !element.get(text)         ? '"'
                 : !element.get(flag)         ? (flag ? 't' : 'f')
                 : element.is_null()          ? 'n'
                 : !element.get(value.number) ? '0'
                                              : '-';
    value.text = text.data();
    value.text_len = text.size();
    values.push_back(value);
    gv_oracle_value inner = {};
    inner.depth = value.depth + 1;
    if (value.kind == '{') {
        for (dom::key_value_pair member : object) {
            inner.name = member.key.data();
            inner.name_len = member.key.size();
            flatten(member.value, inner, values);
        }
    } else if (value.kind == '[') {
        for (dom::element item : array) {
            flatten(item, inner, values);
        }
    }
}

gv_oracle_result gv_oracle_parse(const uint8_t *data, size_t len, const gv_oracle_value **values,
                                 size_t *count)
{
    static dom::parser parser;
    static std::vector<gv_oracle_value> found;
    dom::element root;
    simdjson::error_code code = parser.parse(data, len).get(root);
    if (code != simdjson::SUCCESS) {
        return code == simdjson::NUMBER_ERROR   ? GV_ORACLE_BAD_NUMBER
               : code == simdjson::STRING_ERROR ? GV_ORACLE_BAD_STRING
               : code == simdjson::UTF8_ERROR || code == simdjson::DEPTH_ERROR ? GV_ORACLE_OTHER
                                                                               : GV_ORACLE_INVALID;
    }
    found.clear();
    flatten(root, gv_oracle_value{}, found);
    *values = found.data();
    *count = found.size();
    return GV_ORACLE_VALID;
}
