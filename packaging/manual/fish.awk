# fish.awk - writes a completion for fish. Needs flags.awk.

function quoted(text) {
    gsub(/[\\']/, "\\\\&", text)
    return "'" text "'"
}

# The form is on the command line, and none of its verbs or other commands that has the same word.
function condition(form,    words, others, other, i) {
    if (split(form, words, " ") == 2) {
        return seen words[1] "; and " seen words[2]
    }
    for (i = 1; i <= form_count; i++) {
        if (split(forms[i], other, " ") == 2 && (other[1] == form || other[2] == form)) {
            others = others " " (other[1] == form ? other[2] : other[1])
        }
    }
    return seen form (others == "" ? "" : "; and not " seen substr(others, 2))
}

$1 == "about" { printf "# Made from %s --help; do not edit.\ncomplete -c %s -f\n", $2, $2 }
$1 == "command" {
    commands = commands " " $2
    printf "complete -c %s -n 'not __%s_has_command' -a %s -d %s\n", program, program, $2, quoted(brief($3))
    seen = "__fish_seen_subcommand_from "
    if (verbs($4) != "") {
        printf "complete -c %s -n '%s; and not %s' -a '%s'\n", program, seen $2, seen verbs($4), verbs($4)
        printf "complete -c %s -n '%s; and %s' -F\n", program, seen $2, seen verbs($4)
    } else if ($4 ~ /FILE/) {
        printf "complete -c %s -n '%s' -F\n", program, seen $2
    }
}
$1 == "flag" {
    read_flag($2)
    words = choices($3)
    value = kind == "" ? "" : is_file() ? " -r -F" : words == "" ? " -x" : " -x -a '" words "'"
    all_flags[++flag_count] = "--" long
    specs["--" long] = "-l " long (short == "" ? "" : " -s " short) value " -d " quoted(brief($3))
}
# __fish_use_subcommand would take the value of a flag for the command.
END {
    for (i = 1; i <= flag_count; i++) {
        if (!(all_flags[i] in is_special)) {
            printf "complete -c %s %s\n", program, specs[all_flags[i]]
        }
    }
    for (i = 1; i <= form_count; i++) {
        count = split(flags_of[forms[i]], parts, " ")
        for (j = 1; j <= count; j++) {
            printf "complete -c %s -n '%s' %s\n", program, condition(forms[i]), specs[parts[j]]
        }
    }
    if (commands != "") {
        printf "function __%s_has_command\n    __fish_seen_subcommand_from%s\nend\n", program, commands
    }
}
