import type { Command } from 'commander';
import { describe, expect, it } from 'vitest';
import { createProgram } from '../program';
import { runCommand } from '../testing/run-command';
import { listForms } from './forms';
import { suggest } from './suggest';
import { commandNames, commandPath, findSubcommand, flattenCommands, isLeaf } from './tree';
import { getImpact, IMPACTS, type Impact, SYNONYMS } from './verbs';

const program = await createProgram(() => async () => undefined, { out: () => undefined });
const leaves = flattenCommands(program).filter(isLeaf);
const nouns = flattenCommands(program).filter((command) => !isLeaf(command));
const fullName = (command: Command): string => commandPath(command).join(' ');
const forms = leaves.flatMap(listForms);
const errorOutput = async (line: string): Promise<string> => (await runCommand(line.split(' '))).err;

/** Returns the suggestions for `word` that are more harmful than `intended`. */
const harmfulSuggestions = (parent: Command, word: string, intended: Impact | undefined): string[] =>
  (findSubcommand(parent, word) === undefined ? suggest(parent, [word]) : [])
    .filter(
      ({ command }) => IMPACTS.indexOf(getImpact(command) ?? 'destroys') > IMPACTS.indexOf(intended ?? 'read-only'),
    )
    .map(({ command }) => `"${fullName(parent)} ${word}" suggests "${fullName(command)}"`);

/** Returns the word with one letter omitted, doubled, replaced or swapped, and all of its prefixes. */
const misspellings = (word: string): string[] =>
  [...word].flatMap((letter, index) => {
    const before = word.slice(0, index);
    const after = word.slice(index + 1);
    const swapped = before + after.slice(0, 1) + letter + after.slice(1);
    return [
      before + after,
      before + letter + letter + after,
      `${before}e${after}`,
      swapped,
      ...(index >= 3 ? [before] : []),
    ];
  });

describe('conventions', () => {
  it('declares the impact of every command', () => {
    expect(leaves.filter((command) => getImpact(command) === undefined).map(fullName)).toEqual([]);
  });

  it.each([
    ['list', 'ls'],
    ['show', 'get'],
    ['delete', 'rm'],
    ['remove', 'delete'],
  ])('lets every "%s" be called as "%s"', (verb, alias) => {
    expect(
      leaves.filter((command) => command.name() === verb && !command.aliases().includes(alias)).map(fullName),
    ).toEqual([]);
  });

  it('uses "set" and "delete" for every noun', () => {
    const others = leaves.filter((command) => ['edit', 'update', 'remove'].includes(command.name()));
    expect(others.map(fullName)).toEqual([
      'quorate host update',
      'quorate host remove',
      'quorate cluster member remove',
    ]);
  });

  it('accepts -y wherever it accepts --yes', () => {
    expect(
      leaves
        .filter(({ options }) => options.some(({ long, short }) => long === '--yes' && short !== '-y'))
        .map(fullName),
    ).toEqual([]);
  });

  it('has no form whose flag is a global option or an option of its command', () => {
    const isTaken = (form: Command) =>
      [...program.options, ...(form.parent?.options ?? [])].some(({ long = '' }) => commandNames(form).includes(long));
    expect(forms.filter(isTaken).map(fullName)).toEqual([]);
  });

  it('has no option that a global option would shadow', () => {
    const globals = program.options.flatMap(({ long, short }) => [long, short ?? long]);
    expect(
      [...leaves, ...forms]
        .filter(({ options }) => options.some(({ long, short }) => globals.includes(long) || globals.includes(short)))
        .map(fullName),
    ).toEqual([]);
  });
});

describe('a form', () => {
  it.each(['storage create nas --nfs=nas:/vms', 'host network apply n1 --revert'])(
    'does not require the options of its command: "%s"',
    async (line) => {
      expect(await errorOutput(line)).toContain('DAEMON_UNREACHABLE');
    },
  );
});

describe('suggestions', () => {
  it.each([
    ['vm rebot web', '"quorate vm reboot web"'],
    ['vm grow web 10G', '"quorate vm resize web 10G"'],
    ['vm edit web --cpus 2', '"quorate vm set web"'],
    ['vm destroy web', '"quorate vm stop web" or "quorate vm delete web"'],
    ['vm describe web', '"quorate vm show web"'],
    ['vm rollback web first', '"quorate vm snapshot revert web first"'],
    ['vm snapshot web first', '"quorate vm snapshot create web first"'],
    ['vm snapshot-list web', '"quorate vm snapshot list web"'],
    ['vm snapshots ls web', '"quorate vm snapshot list web"'],
    ['vm web start', '"quorate vm start web"'],
    ['vms ls', '"quorate vm list"'],
    ['hosts drain n1', '"quorate host maintenance n1"'],
    ['vm backup create web', '"quorate backup create web"'],
    ['vm backup restore id', '"quorate restore id"'],
    ['queue list', '"quorate job queue list"'],
    ['host replace n1 --finsh', '--finish'],
    ['get vms', '"quorate vm list"'],
    ['delete web', '"quorate vm delete web"'],
    ['remove web', '"quorate vm delete web"'],
    ['aply -f shop.yaml', '"quorate apply"'],
    ['event list', '"quorate cluster events"'],
    ['delete vm web', '"quorate vm delete web"'],
    ['delete snapshot web first', '"quorate vm snapshot delete web first"'],
    ['start web', '"quorate vm start web"'],
    ['snapshot create web first', '"quorate vm snapshot create web first"'],
    ['member list', '"quorate cluster member list"'],
    ['user remove ada', '"quorate user delete ada"'],
    ['cluster stat', '"quorate cluster status"'],
    ['vm create web --cores 2', '--cpus'],
    ['vm create web --imgae tiny', '--image'],
  ])('corrects "%s"', async (line, suggestion) => {
    expect(await errorOutput(line)).toContain(`Did you mean ${suggestion}?`);
  });

  it.each([
    'pool rename a b',
    'user rename a b',
    'cluster backup policy reboot',
    'vm snapshot rename a b',
    'vm re web',
    'vm de web',
    'vm snapshot re web first',
  ])('suggests nothing for "%s"', async (line) => {
    expect(await errorOutput(line)).toContain('--help" to list the available commands');
  });

  it.each([
    ['vm resize web --memory 2G', 'quorate vm set NAME'],
    ['vm set web --disk 20G', 'quorate vm resize NAME SIZE'],
    ['host replace n1 --restore-vms', '--restore-vms requires --finish'],
    ['job queue set a --pause --resume', '--resume cannot be combined with --pause'],
    ['job queue set --pause', 'Usage: quorate job queue set --pause [options] <queue>'],
    ['cluster rotate', 'requires one of these options: --ca, --key'],
    ['vm resize web', 'Usage: quorate vm resize [options] <vm> <size>'],
    ['vm create web tiny', 'Usage: quorate vm create [options] <name>'],
  ])('shows the correct usage for "%s"', async (line, hint) => {
    expect(await errorOutput(line)).toContain(hint);
  });

  it('never proposes a more harmful command for a misspelled one', { tags: ['extended'], timeout: 120_000 }, () => {
    const known = new Set([
      ...flattenCommands(program).flatMap(commandNames),
      ...SYNONYMS.flatMap(({ typed }) => typed),
    ]);
    const harmful = leaves.flatMap((command) =>
      [...new Set(commandNames(command).flatMap(misspellings))]
        // A misspelling that is itself a known word is covered by the next test.
        .filter((word) => !known.has(word))
        .flatMap((word) => harmfulSuggestions(command.parent ?? program, word, getImpact(command))),
    );
    expect(harmful).toEqual([]);
  });

  it('never proposes a more harmful command for a verb of another noun or another tool', {
    tags: ['extended'],
    timeout: 120_000,
  }, () => {
    const verbs = new Map([
      ...SYNONYMS.flatMap(({ typed, impact }) => typed.map((word) => [word, impact] as const)),
      ...leaves.map((command) => [command.name(), getImpact(command)] as const),
    ]);
    expect(
      nouns.flatMap((noun) => [...verbs].flatMap(([word, impact]) => harmfulSuggestions(noun, word, impact))),
    ).toEqual([]);
  });
});
