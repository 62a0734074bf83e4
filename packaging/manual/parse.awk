# parse.awk - turns the text of `PROGRAM --help` into lines that the other scripts here read.
#
#     about     NAME  SUMMARY             the first line
#     usage     LINE                      how the program is called
#     text      LINE                      a paragraph below that, or below a heading
#     example   LINE                      as it stands, without its indentation
#     heading   WORDS
#     entry     FLAG OR COMMAND  TEXT     "--port PORT" and its whole description
#
# The fields are separated by tabs. An entry begins with two spaces; its description follows on the
# same line, behind two or more spaces, or on the next lines.

function finish() {
    if (tag != "") {
        printf "entry\t%s\t%s\n", tag, words
    }
    tag = words = ""
}

function join(a, b) {
    return a == "" ? b : a " " b
}

NR == 1 {
    name = $1
    sub(/:$/, "", name)
    sub(/^[^ ]+ (- )?/, "")
    printf "about\t%s\t%s\n", name, $0
    next
}
/^$/ { finish(); next }
/^Usage: / { finish(); part = "usage"; print "usage\t" substr($0, 8); next }
/^Examples:?$/ { finish(); part = "example"; next }
/^Exit codes: / { finish(); part = "exit"; print "heading\tExit status"; sub(/^Exit codes: /, "") }
part == "exit" { print "text\t" $0; next }
/^Essential options$/ { finish(); part = "repeated"; next } # each has a full entry below
/^[^ ]/ { finish(); part = "entries"; sub(/:$/, ""); print "heading\t" $0; next }
part == "repeated" { next }
part == "example" { print "example\t" substr($0, 3); next }
part == "usage" { sub(/^ +/, ""); print "text\t" $0; next }
/^  [^ ]/ {
    finish()
    tag = substr($0, 3)
    at = match(tag, /   *[^ ]/)
    if (at > 0) {
        words = substr(tag, at)
        sub(/^ +/, "", words)
        tag = substr(tag, 1, at - 1)
    }
    next
}
{ sub(/^ +/, ""); words = join(words, $0) }
END { finish() }
