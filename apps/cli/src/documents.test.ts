/**
 * What the documents, the help texts and the remedies tell people to type is taken by the programs: commands, options, arguments, and keys of the
 * configuration. They are run by the drill `lab`, and by `npm run prove:documents`.
 */
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { isAppError } from '@quorate/core/errors/app-error';
import { createProgram as createDaemon } from '@quorate/daemon/cli/program';
import { listConfigKeys } from '@quorate/daemon/config/config-keys';
import { loadConfig } from '@quorate/daemon/config/load-config';
import { overlayEnvironment, overlayFlags } from '@quorate/daemon/config/overlay';
import { type Command, CommanderError } from 'commander';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { blocksOf, proseOf, readDocuments } from '../../../scripts/lib/documents.mjs';
import { createProgram as createClient } from './program';
import { type ShellCommand, shellCommandsOf } from './testing/shell-commands';
import { allOf, childOf } from './usage/tree';

const documents = [...readDocuments()].map(([file, text]) => ({ file, text }));
const known = listConfigKeys();

/** The program with its actions taken out: it only parses. */
const onlyParsing = (program: Command): Command => {
  for (const one of allOf(program)) {
    one
      .exitOverride()
      .configureOutput({ writeOut: () => undefined, writeErr: () => undefined, outputError: () => undefined });
    if (Reflect.get(one, '_actionHandler') !== null) one.action(() => undefined);
  }
  return program;
};
const programs = {
  quorate: onlyParsing(createClient(() => async () => undefined, { out: () => undefined })),
  quorated: onlyParsing(createDaemon()),
};
const isOurs = (name: string): name is keyof typeof programs => name in programs;

/** What a program says to a whole command line; null: it takes it. */
const refusalOf = async ({ variables, words: [name = '', ...args] }: ShellCommand): Promise<string | null> => {
  const wrong = overlayEnvironment(variables, known.keys).problems.map(({ where, rule }) => `${where}: ${rule}`);
  if (wrong.length > 0) return wrong.join('; ');
  if (!isOurs(name)) return null;
  const set = args.flatMap((word, index) => (args[index - 1] === '--set' ? [word.split('=')] : []));
  const unknown = overlayFlags(
    Object.fromEntries(set.map(([key = '', ...value]) => [key, value.join('=')])),
    known.keys,
  ).problems;
  if (unknown.length > 0) return unknown.map(({ where, rule }) => `${where}: ${rule}`).join('; ');
  try {
    await programs[name].parseAsync(args, { from: 'user' });
    return null;
  } catch (thrown) {
    if (thrown instanceof CommanderError && thrown.exitCode === 0) return null;
    return thrown instanceof Error ? thrown.message : String(thrown);
  }
};

/** What is only mentioned may be cut short, and have "…" in it: the names of commands and options must be there all the same. */
const unknownIn = ({ words: [name = '', ...args] }: ShellCommand): string | null => {
  if (!isOurs(name)) return null;
  const program = programs[name];
  let at = program;
  let isCut = false;
  for (const word of args) {
    if (word === '--help' || word === '--version') continue;
    if (word.startsWith('--')) {
      const isThere = (isCut ? allOf(program) : [at, program]).some(({ options }) =>
        options.some(({ long }) => long === word.split('=')[0]),
      );
      if (!isThere) return `${name} has no ${word} here`;
      continue;
    }
    if (word.includes('…')) isCut = true;
    if (isCut || at.commands.length === 0 || !/^\d?[a-z-]+$/.test(word)) continue;
    const below = childOf(at, word);
    if (below === undefined) return at.registeredArguments.length > 0 ? null : `${name} has no command ${word} here`;
    at = below;
  }
  return null;
};

const refusals = async (
  commands: readonly ShellCommand[],
  judge: (command: ShellCommand) => string | null | Promise<string | null>,
) => {
  const found: { readonly typed: string; readonly refusal: string }[] = [];
  for (const command of commands) {
    const refusal = await judge(command);
    if (refusal !== null) found.push({ typed: command.words.join(' '), refusal });
  }
  return found;
};

describe('what the documents tell people to type', () => {
  it.each(documents)('$file: whole commands are taken as they stand', async ({ text }) => {
    const shell = blocksOf(text).filter(({ language }) => language === 'sh');
    expect(
      await refusals(
        shell.flatMap((block) => shellCommandsOf(block.text)),
        refusalOf,
      ),
    ).toEqual([]);
  });

  it.each(documents)('$file: what is mentioned is there', async ({ text }) => {
    const mentions = [...proseOf(text).matchAll(/[`"]((?:sudo )?quorated? [^`"\n]+)[`"]/g)].flatMap(([, typed = '']) =>
      shellCommandsOf(typed.replaceAll('\\|', '|')),
    );
    expect(await refusals(mentions, unknownIn)).toEqual([]);
  });

  it('has some', () => {
    const all = documents.flatMap(({ text }) =>
      blocksOf(text).flatMap((block) => (block.language === 'sh' ? shellCommandsOf(block.text) : [])),
    );
    expect(all.filter(({ words }) => /^quorated?$/.test(words[0] ?? '')).length).toBeGreaterThan(150);
  });
});

describe('the examples of the help', () => {
  it.each(['quorate', 'quorated'] as const)('%s: are taken as they stand', async (name) => {
    const shown: string[] = [];
    for (const one of allOf(programs[name]))
      one.configureOutput({ writeOut: (text) => void shown.push(text) }).outputHelp();
    const examples = shown
      .join('\n')
      .replaceAll(/\\\n +/g, '')
      .matchAll(/^ {2}((?:sudo )?quorated? .*?)(?: {2,}.*)?$/gm);
    expect(
      await refusals(
        [...examples].flatMap(([, typed = '']) => shellCommandsOf(typed)),
        refusalOf,
      ),
    ).toEqual([]);
  });
});

describe('configuration in the documents', () => {
  let directory: string;
  beforeAll(async () => {
    directory = await mkdtemp(path.join(tmpdir(), 'documents-'));
  });
  afterAll(() => rm(directory, { recursive: true, force: true }));

  const isConfiguration = (text: string): boolean =>
    known.groups.some(({ key }) => new RegExp(`^${key}:`, 'm').test(text));
  const blocks = documents.flatMap(({ file, text }) =>
    blocksOf(text).flatMap((block) =>
      block.language === 'yaml' && isConfiguration(block.text) ? [{ ...block, file }] : [],
    ),
  );

  it.each(blocks)('$file:$line is accepted', async ({ text }) => {
    const file = path.join(directory, 'quorate.yaml');
    await writeFile(file, text);
    const refusal = await loadConfig({ path: file, explicitPath: true, env: {}, flags: {} }).then(
      () => null,
      (error: unknown) => (isAppError(error) ? error.message : String(error)),
    );
    expect(refusal).toBeNull();
  });
});

describe('a command line', () => {
  it.each([
    ['quorate cluster status --watsch', /unknown option/],
    ['quorate cluster statsu', /unknown command|too many arguments/],
    ['sudo quorated join --invite x --set etcd.nam=y', /did you mean etcd\.name/],
    ['QUORATE_ETCD__NAM=x quorated serve', /did you mean QUORATE_ETCD__NAME/],
    [`q "$(quorate backup lits --json | jq '.a | (b)')"`, /unknown command|too many arguments/],
  ])('with a mistake is refused: %s', async (line, refusal) => {
    const [found] = await refusals(shellCommandsOf(line), refusalOf);
    expect(found?.refusal).toMatch(refusal);
  });

  it.each([
    ['quorate backup polisy show', /no command polisy/],
    ['quorated … --cofnig FILE', /no --cofnig/],
    ['quorate cluster member remove NAME --yess', /no --yess/],
  ])('that is only mentioned, with a mistake, is refused: %s', async (line, refusal) => {
    const [found] = await refusals(shellCommandsOf(line), unknownIn);
    expect(found?.refusal).toMatch(refusal);
  });

  it('is split as by a shell', () => {
    const line =
      'until curl -f x > out 2>&1; do quorate job enqueue a --payload \'{"b": "c d"}\' \\\n  --wait # e\ndone';
    expect(shellCommandsOf(line).map(({ words }) => words)).toContainEqual([
      'quorate',
      'job',
      'enqueue',
      'a',
      '--payload',
      '{"b": "c d"}',
      '--wait',
    ]);
  });
});
