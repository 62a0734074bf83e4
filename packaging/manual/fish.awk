# fish.awk - writes a completion for fish. Needs flags.awk.

function quoted(text) {
    gsub(/[\\']/, "\\\\&", text)
    return "'" text "'"
}

$1 == "about" { printf "# Made from %s --help; do not edit.\ncomplete -c %s -f\n", $2, $2 }
$1 == "entry" && lists_commands {
    split($2, parts, " ")
    commands = commands " " parts[1]
    printf "complete -c %s -n 'not __%s_has_command' -a %s -d %s\n", program, program, parts[1], quoted(brief($3))
    seen = "__fish_seen_subcommand_from "
    if (verbs($2) != "") {
        printf "complete -c %s -n '%s; and not %s' -a '%s'\n", program, seen parts[1], seen verbs($2), verbs($2)
        printf "complete -c %s -n '%s; and %s' -F\n", program, seen parts[1], seen verbs($2)
    } else if ($2 ~ /FILE/) {
        printf "complete -c %s -n '%s' -F\n", program, seen parts[1]
    }
}
$1 == "entry" && !lists_commands && read_flag($2) {
    words = choices($3)
    value = kind == "" ? "" : is_file() ? " -r -F" : words == "" ? " -x" : " -x -a '" words "'"
    printf "complete -c %s -l %s%s%s -d %s\n", program, long, short == "" ? "" : " -s " short, value,
        quoted(brief($3))
}
# __fish_use_subcommand would take the value of a flag for the command.
END {
    if (commands != "") {
        printf "function __%s_has_command\n    __fish_seen_subcommand_from%s\nend\n", program, commands
    }
}
