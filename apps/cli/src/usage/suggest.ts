/**
 * Suggests a corrected command line for an unknown command. A suggestion never has a higher impact (see verbs.ts) than
 * the word that the user typed, or than any known word that the typed word could be a misspelling of.
 */

import { editDistance } from '@quorate/kit/closest-match';
import type { Command } from 'commander';
import { commandNames, commandPath, descend, findSubcommand, flattenCommands, isLeaf, takesManifests } from './tree';
import { getImpact, IMPACTS, type Impact, SYNONYMS } from './verbs';

/** A command that the user may have meant, with the arguments to pass to it. */
export type Suggestion = { readonly command: Command; readonly args: readonly string[] };

const MAX_SUGGESTIONS = 3;
/** Shorter words get only one correction, because two would turn them into almost anything. */
const MIN_LENGTH_FOR_TWO_EDITS = 6;
const MIN_PREFIX_LENGTH = 3;
/** With these nouns, qm and incus users omit the verb: `vm snapshot web first`. */
const NOUNS_THAT_IMPLY_CREATE = ['quorate vm snapshot', 'quorate backup'];

/** An undeclared verb counts as the most harmful. */
const impactRank = (impact: Impact | undefined): number => IMPACTS.indexOf(impact ?? 'destroys');

/**
 * Returns the commands that the user may have meant, the least harmful first.
 *
 * @param parent - The last command that was recognized.
 * @param words - The remaining words of the command line, starting with the unknown one.
 */
export const suggest = (parent: Command, words: readonly string[]): readonly Suggestion[] => {
  const found = correct(parent, words).map(withoutNeedlessVerb).map(listInsteadOfShow);
  if (found.length > 0)
    return found
      .toSorted((a, b) => impactRank(getImpact(a.command)) - impactRank(getImpact(b.command)))
      .slice(0, MAX_SUGGESTIONS);
  const create = findSubcommand(parent, 'create');
  const firstOption = words.findIndex((word) => word.startsWith('-'));
  const fitsArguments = (firstOption === -1 ? words.length : firstOption) <= (create?.registeredArguments.length ?? 0);
  const isName = fitsArguments && interpret(parent, words[0] ?? '').candidates.length === 0;
  return create !== undefined && isName && NOUNS_THAT_IMPLY_CREATE.includes(commandPath(parent).join(' '))
    ? [{ command: create, args: words }]
    : [];
};

/** Removes "list" after a command that takes no arguments, as in "event list" for "cluster events". */
const withoutNeedlessVerb = ({ command, args }: Suggestion): Suggestion => ({
  command,
  args: args[0] === 'list' && command.registeredArguments.length === 0 ? args.slice(1) : args,
});

/** Replaces a `show` command that lacks its required argument with the `list` command of the same noun. */
const listInsteadOfShow = ({ command, args }: Suggestion): Suggestion => {
  const lacksName = command.name() === 'show' && args.length === 0 && command.registeredArguments[0]?.required === true;
  return {
    command: (lacksName && command.parent !== null ? findSubcommand(command.parent, 'list') : undefined) ?? command,
    args,
  };
};

/** Corrects the misspelled or misplaced words of a command line, and returns every plausible result. */
const correct = (start: Command, typed: readonly string[]): readonly Suggestion[] => {
  const found = descend(start, typed);
  // "delete vm web" does not mean the command that deletes the resources in a manifest.
  const { command: parent, rest } =
    takesManifests(found.command) && found.rest.length > 0 ? { command: start, rest: typed } : found;
  const [word, next, ...others] = rest;
  if (isLeaf(parent) || word === undefined || word.startsWith('-')) return [{ command: parent, args: rest }];
  // kubectl puts the verb first: "delete vm web".
  const noun =
    findSubcommand(parent, next) ?? findSubcommand(parent, next?.replace(/s$/, '')) ?? nestedNoun(parent, next);
  const matches = match(parent, word, next !== undefined);
  const isNounFirst = matches.some((command) => !isLeaf(command));
  const reordered = noun === undefined || isLeaf(noun) || isNounFirst ? [] : correct(noun, [word, ...others]);
  if (reordered.length > 0) return reordered;
  // The word belongs at the top level: "vm backup create web".
  const moved = matches.length === 0 ? findSubcommand(getRoot(parent), word) : undefined;
  if (moved !== undefined && !takesManifests(moved)) return correct(moved, rest.slice(1));
  // The name comes before the verb: "vm web start".
  const verb = findSubcommand(parent, next);
  if (matches.length === 0 && verb !== undefined && isLeaf(verb)) return [{ command: verb, args: [word, ...others] }];
  return matches.flatMap((command) => correct(command, rest.slice(1)));
};

const getRoot = (command: Command): Command => (command.parent === null ? command : getRoot(command.parent));

/** Finds a noun further down, so that "delete snapshot" is read as "vm snapshot delete" and not as "vm delete". */
const nestedNoun = (parent: Command, name: string | undefined): Command | undefined =>
  name === undefined ? undefined : closest(commandsNamed(parent, name).filter((command) => !isLeaf(command)))[0];

/** Returns the commands below `parent` that an unknown word may stand for. */
const match = (parent: Command, word: string, hasArguments: boolean): readonly Command[] => {
  const { candidates, maxRank } = interpret(parent, word);
  for (const distance of new Set(candidates.map((candidate) => candidate.distance))) {
    const names = candidates
      .filter((candidate) => candidate.distance === distance)
      .flatMap((candidate) => expandSynonyms(candidate.word));
    const named = new Set(names.flatMap((name) => commandsNamed(parent, name)));
    const fitting = [...named].filter((command) => !(hasArguments && takesManifests(command)));
    const found = closest(fitting.filter((command) => impactRank(getImpact(command)) <= maxRank));
    if (found.length > 0) return found;
  }
  return [];
};

/** A known word that the typed word may stand for, with its edit distance and the rank of its impact. */
type Candidate = { readonly word: string; readonly distance: number; readonly rank: number };

/**
 * Returns the known words that resemble `typed`, the most similar first, and the highest impact that may be suggested.
 */
const interpret = (
  parent: Command,
  typed: string,
): { readonly candidates: readonly Candidate[]; readonly maxRank: number } => {
  const text = typed.toLowerCase();
  const all = vocabulary(parent).map((known) => ({ ...known, distance: distanceTo(text, known.word) }));
  const nearest = Math.min(...all.map(({ distance }) => distance));
  const maxEdits = text.length < MIN_LENGTH_FOR_TWO_EDITS ? 1 : 2;
  // A known word is not a misspelling. A harmful word needs a close match, and two letters are too few for that.
  const maxHarmfulEdits = text.length < MIN_PREFIX_LENGTH ? 0 : 1;
  const maxDistance = ({ rank }: Candidate): number =>
    nearest === 0 ? 0 : rank >= impactRank('forces') ? maxHarmfulEdits : maxEdits;
  return {
    candidates: all
      .filter((candidate) => candidate.distance <= maxDistance(candidate))
      .toSorted((a, b) => a.distance - b.distance),
    maxRank: Math.min(...all.filter(({ distance }) => distance === nearest).map(({ rank }) => rank)),
  };
};

/** Returns the edit distance, or infinity if the lengths alone rule out a match. An abbreviation counts as one edit. */
const distanceTo = (text: string, word: string): number => {
  if (text !== word && text.length >= MIN_PREFIX_LENGTH && word.startsWith(text)) return 1;
  return Math.abs(text.length - word.length) > 2 ? Number.POSITIVE_INFINITY : editDistance(text, word);
};

/**
 * Returns every command name, alias and synonym of the program. A word with several meanings has the highest of their
 * impacts.
 */
const vocabulary = (command: Command): readonly Omit<Candidate, 'distance'>[] => {
  if (command.parent !== null) return vocabulary(command.parent);
  const commands = command.commands
    .flatMap(flattenCommands)
    .map((known) => ({ typed: commandNames(known), impact: getImpact(known) }));
  const ranks = new Map<string, number>();
  for (const { typed, impact } of [...commands, ...SYNONYMS]) {
    for (const word of typed) ranks.set(word, Math.max(ranks.get(word) ?? 0, impactRank(impact)));
  }
  return [...ranks].map(([word, rank]) => ({ word, rank }));
};

const expandSynonyms = (word: string): readonly string[] => [
  word,
  ...SYNONYMS.flatMap(({ typed, meant }) => (typed.includes(word) ? meant : [])),
];

/** Finds commands at any depth below `parent`. `name` can have several words, such as "snapshot list". */
const commandsNamed = (parent: Command, name: string): readonly Command[] =>
  flattenCommands(parent).flatMap((start) => {
    const { command, rest } = descend(start, name.split(' '));
    return rest.length === 0 ? [command] : [];
  });

/**
 * Keeps the commands with the shortest path. Among those, VM commands win, because qm, virsh and incus have no "vm"
 * noun.
 */
const closest = (commands: readonly Command[]): readonly Command[] => {
  const depth = Math.min(...commands.map((command) => commandPath(command).length));
  const shallowest = commands.filter((command) => commandPath(command).length === depth);
  const vmCommands = shallowest.filter((command) => commandPath(command)[1] === 'vm');
  return vmCommands.length > 0 ? vmCommands : shallowest;
};
