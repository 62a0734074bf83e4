/*
 * parse_error.h - every rule that a message can break, with the problem to report and, where the
 * text of the problem does not say it, the rule.
 *
 * Pure. Private to http/.
 */
#ifndef GV_HTTP_PARSE_ERROR_H
#define GV_HTTP_PARSE_ERROR_H

#include "grapevine/http/problem.h"

/* X(NAME, problem, "rule") */
#define GV_PARSE_ERROR_LIST(X)                                                                     \
    X(OK, NONE, "")                                                                                \
    X(START, BAD_SYNTAX, "it does not begin like an HTTP/1.1 message")                             \
    X(LINE_END, BAD_SYNTAX, "the first line ends in LF without CR")                                \
    X(HEADER_LINE_END, BAD_HEADER, "a header line ends in LF without CR")                          \
    X(FIRST_LINE, BAD_SYNTAX, "the first line is malformed")                                       \
    X(VERSION_TEXT, BAD_SYNTAX, "the HTTP version is malformed")                                   \
    X(STATUS, BAD_SYNTAX, "the status is not a number from 100 to 599")                            \
    X(VERSION, BAD_VERSION, "")                                                                    \
    X(PREFACE, BAD_VERSION, "")                                                                    \
    X(METHOD, NOT_IMPLEMENTED, "this method is not supported")                                     \
    X(TARGET_BYTES, URI_TOO_LONG, "")                                                              \
    X(TARGET, BAD_TARGET, "")                                                                      \
    X(HEAD_BYTES, HEAD_TOO_BIG, "first line and header fields have too many bytes")                \
    X(HEADER_COUNT, HEAD_TOO_BIG, "it has too many header fields")                                 \
    X(COLON, BAD_HEADER, "a header line has no colon")                                             \
    X(NAME, BAD_HEADER, "the name of a header field has a character that is not allowed")          \
    X(VALUE, BAD_HEADER, "the value of a header field has a control character")                    \
    X(CONNECTION_BYTES, BAD_HEADER, "Connection is too long")                                      \
    X(EXPECT, BAD_EXPECT, "")                                                                      \
    X(HOST, BAD_HOST, "")                                                                          \
    X(LENGTH_TWICE, BAD_FRAMING, "Content-Length is repeated")                                     \
    X(LENGTH, BAD_FRAMING, "Content-Length is not a plain number")                                 \
    X(CODING_TWICE, BAD_FRAMING, "Transfer-Encoding is repeated")                                  \
    X(CODING_EMPTY, BAD_FRAMING, "Transfer-Encoding is empty")                                     \
    X(CODING_VERSION, BAD_FRAMING, "Transfer-Encoding is not part of HTTP/1.0")                    \
    X(CODING, BAD_CODING, "Transfer-Encoding is not 'chunked'")                                    \
    X(LENGTH_AND_CODING, BAD_FRAMING, "it has both Content-Length and Transfer-Encoding")          \
    X(TAB, BAD_FRAMING, "a tab stands beside the value of Content-Length or Transfer-Encoding")    \
    X(UNDERSCORE, BAD_FRAMING, "Content-Length or Transfer-Encoding is written with '_'")          \
    X(NO_BODY, BAD_FRAMING, "a response with this status has no body, but this one announces it")  \
    X(UPGRADE, NOT_IMPLEMENTED, "it switches to another protocol")                                 \
    X(INTERIM_COUNT, BAD_SYNTAX, "too many interim responses came before the final one")           \
    X(CHUNK_SIZE, BAD_CHUNK, "the size of a chunk is not a hexadecimal number")                    \
    X(CHUNK_EXTENSION, BAD_CHUNK, "the chunk extensions are malformed or too long")                \
    X(CHUNK_END, BAD_CHUNK, "a chunk does not end in CR LF where its size says")                   \
    X(TRAILER, BAD_HEADER, "a trailer field is malformed")                                         \
    X(TRAILER_BYTES, HEAD_TOO_BIG, "the trailer fields are too long")                              \
    X(BODY_BYTES, BODY_TOO_BIG, "")                                                                \
    X(ENDS_IN_HEAD, BAD_SYNTAX, "the connection ended within the head")                            \
    X(ENDS_IN_BODY, BAD_FRAMING, "the connection ended within the body")                           \
    X(SECOND_HEADER, BAD_HEADER, "a second parser refuses a header field")                         \
    X(SECOND_CHUNK, BAD_CHUNK, "a second parser refuses a chunk")                                  \
    X(SECOND_FRAMING, BAD_FRAMING, "two parsers disagree where it ends")                           \
    X(MEMORY, OVERLOADED, "")

enum gv_parse_error {
#define GV_PARSE_ERROR_ENUM(name, problem, rule) GV_PARSE_##name,
    GV_PARSE_ERROR_LIST(GV_PARSE_ERROR_ENUM)
#undef GV_PARSE_ERROR_ENUM
    GV_PARSE_ERROR_COUNT
};

/** GV_PROBLEM_NONE for GV_PARSE_OK. */
enum gv_problem gv_parse_error_problem(enum gv_parse_error error);

/** The broken rule; "" when the text of the problem says it. Static. */
const char *gv_parse_error_rule(enum gv_parse_error error);

#endif
