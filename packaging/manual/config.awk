# config.awk - writes the example of a configuration file from the rows of --help=tsv: all options,
# each commented out with its default. Variable: state_dir, the folder of the systemd unit.

function wrap(text,    words, count, i, line) {
    count = split(text, words, " ")
    line = "#"
    for (i = 1; i <= count; i++) {
        if (length(line) + 1 + length(words[i]) > 100) {
            print line
            line = "#"
        }
        line = line " " words[i]
    }
    print line
}

BEGIN {
    FS = "\t"
    examples["worker_urls"] = "[http://engine-1:8000, http://engine-2:8000]"
    examples["prefill"] = "[http://prefill-1:8000 8998]"
    print "# The configuration of grapevine, which reads it at its start; `grapevine --config FILE"
    print "# --config-test` checks it. A router needs no more than worker_urls. The other options have the"
    print "# value that stands here, or none where it is in capitals."
}
$1 == "heading" { heading = $2 }
$1 == "flag" && $8 != "" {
    if (heading != "") {
        printf "\n# ---- %s ----\n", heading
    }
    heading = ""
    key = $8
    split($2, parts, " ")
    value = key in examples ? examples[key] : $5 != "" ? $5 : parts[2] == "VALUE..." ? "[VALUE]" : parts[2]
    print ""
    wrap($3 ($6 == "" ? "" : " [" $6 "]") ($7 == "" ? "" : " (also --" $7 ")"))
    if (key == "state_dir") {
        print key ": " state_dir
    } else if (key == "admin_access") {
        wrap("Of this host's users, only root and grapevine can read operator.key, and so administer the node.")
        print key ": operators"
    } else {
        print "#" key ": " value
    }
}
