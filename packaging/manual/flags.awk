# flags.awk - what the completions of all shells need of a line of parse.awk; loaded before them.

# Split the tag of an entry, "-o, --output FORMAT": sets `long`, `short` and `kind` (the last word,
# "" for a switch). Returns 0 when it is no flag.
function read_flag(tag,    count, parts, i) {
    long = short = kind = ""
    count = split(tag, parts, /[ ,\/]+/)
    for (i = 1; i <= count; i++) {
        if (parts[i] ~ /^--/ && long == "") {
            long = substr(parts[i], 3)
        } else if (parts[i] ~ /^-[a-zA-Z]$/ && short == "") {
            short = substr(parts[i], 2)
        } else if (parts[i] !~ /^-/ && kind == "") {
            kind = parts[i]
        }
    }
    return long != ""
}

# The verbs in the tag of a command, "workers [add|drain]", separated by spaces; "" without.
function verbs(tag,    parts) {
    split(tag, parts, " ")
    gsub(/\[|\]/, "", parts[2])
    if (match(tag, / \[[a-z]+ [A-Z]/)) { # a single verb with its argument, "[forget NAME...]"
        return substr(tag, RSTART + 2, RLENGTH - 4)
    }
    return parts[2] ~ /^[a-z]+\|/ && gsub(/\|/, " ", parts[2]) ? parts[2] : ""
}

# Is the value of the flag the name of a file or folder?
function is_file() {
    return kind == "FILE" || ((kind == "TEXT" || kind ~ /^VALUE/) && long ~ /-(path|keyring|dir)$/)
}

# The words that the value can be, separated by spaces: "strict|warn", or as the description says,
# in "[default info; debug, info]" or as "'pass' or 'refuse'". "" when it can be anything.
function choices(text,    words, count) {
    if (kind == "" || is_file()) {
        return ""
    }
    if (kind == "FORMAT") {
        return "table wide json"
    }
    if (kind ~ /^[a-z]+(\|[a-z]+)+$/) {
        gsub(/\|/, " ", kind)
        return kind
    }
    if (match(text, /; [a-z_]+(, [a-z_]+)+\]/)) {
        words = substr(text, RSTART + 2, RLENGTH - 3)
        gsub(/,/, "", words)
        return words
    }
    while (match(text, /'[a-z]+'/)) {
        words = words (words == "" ? "" : " ") substr(text, RSTART + 1, RLENGTH - 2)
        text = substr(text, RSTART + RLENGTH)
        count++
    }
    return count > 1 ? words : ""
}

# The beginning of a description, up to its first pause.
function brief(text) {
    sub(/ \[.*/, "", text)
    sub(/[.;] .*/, "", text)
    sub(/\.$/, "", text)
    return text
}

BEGIN { FS = "\t" }
$1 == "about" { program = $2 }
$1 == "heading" { lists_commands = $2 == "Commands"; lists_forms = $2 == "Flags by command" }

# A form is a command, or a command and a verb. `forms` has them in order, `flags_of` the flags of
# each, and `is_special` the flags that only some take.
$1 == "entry" && lists_forms {
    forms[++form_count] = $2
    flags_of[$2] = $3 ~ /^--/ ? $3 : ""
    count = split(flags_of[$2], parts, " ")
    for (i = 1; i <= count; i++) {
        is_special[parts[i]] = 1
    }
    next
}
