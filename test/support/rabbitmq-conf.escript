#!/usr/bin/env escript
%% Prints, for each file, what RabbitMQ's own parser makes of it: a line of JSON with its settings, or null.
%% The first argument is the folder of that parser's modules.
main([Modules | Files]) ->
    code:add_patha(Modules),
    logger:set_primary_config(level, none),
    io:setopts([{encoding, unicode}]),
    [io:format("~ts~n", [json:encode(try settings(File) catch _:_ -> null end)]) || File <- Files].

%% Every key becomes a text of its own name, so that the values are those after all substitutions.
settings(File) ->
    Lines = cuttlefish_conf:files([File]),
    Names = [cuttlefish_variable:format(Key) || {Key, _} <- Lines],
    Mappings = [cuttlefish_mapping:parse({mapping, Name, "conf.k" ++ integer_to_list(At), []})
                || {At, Name} <- lists:enumerate(Names)],
    Values = proplists:get_value(conf, cuttlefish_generator:map({[], Mappings, []}, Lines), []),
    maps:from_list([{list_to_binary(Name), text(proplists:get_value(list_to_atom("k" ++ integer_to_list(At)), Values))}
                    || {At, Name} <- lists:enumerate(Names)]).

text(Value) -> unicode:characters_to_binary(Value).
