/**
 * Verifies that `quorate` and `quorated` accept the commands, options and configuration keys that appear in the
 * documentation, in messages and in help examples. The commands are only parsed here. The `lab` drill and `documents.e2e.ts`
 * run them.
 */
import { execFileSync } from 'node:child_process';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { isAppError } from '@quorate/core/errors/app-error';
import { ACTIONS, formatCommand, isAction } from '@quorate/core/steps/actions';
import { createProgram as createDaemon } from '@quorate/daemon/cli/program';
import { listConfigKeys } from '@quorate/daemon/config/config-keys';
import { loadConfig } from '@quorate/daemon/config/load-config';
import { overlayEnvironment, overlayFlags } from '@quorate/daemon/config/overlay';
import { type Command, CommanderError } from 'commander';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { findCodeBlocks, readDocuments, stripCodeBlocks } from '../../../scripts/lib/documents.mjs';
import { createProgram as createClient } from './program';
import { parseShellCommands, type ShellCommand } from './testing/shell-commands';
import { findForm, flattenWithForms, selectForm } from './usage/forms';
import { REPLACEMENTS } from './usage/replacements';
import { findSubcommand } from './usage/tree';

const documents = [...readDocuments()].map(([file, text]) => ({ file, text }));
const configKeys = listConfigKeys();

/** Removes the actions from a program, so that it only parses its arguments. */
const withoutActions = (program: Command): Command => {
  for (const command of flattenWithForms(program)) {
    command
      .exitOverride()
      .configureOutput({ writeOut: () => undefined, writeErr: () => undefined, outputError: () => undefined });
    if (Reflect.get(command, '_actionHandler') !== null) command.action(() => undefined);
  }
  return program;
};
const programs = {
  quorate: withoutActions(await createClient(() => async () => undefined, { out: () => undefined })),
  quorated: withoutActions(await createDaemon()),
};
const isQuorateProgram = (name: string): name is keyof typeof programs => name in programs;

/** Returns the error for a complete command line, or null if the program accepts it. */
const validateCommand = async ({ variables, words: [name = '', ...args] }: ShellCommand): Promise<string | null> => {
  const envProblems = overlayEnvironment(variables, configKeys.keys).problems.map(
    ({ where, rule }) => `${where}: ${rule}`,
  );
  if (envProblems.length > 0) return envProblems.join('; ');
  if (!isQuorateProgram(name)) return null;
  const set = args.flatMap((word, index) =>
    name === 'quorated' && args[index - 1] === '--set' ? [word.split('=')] : [],
  );
  const unknown = overlayFlags(
    Object.fromEntries(set.map(([key = '', ...value]) => [key, value.join('=')])),
    configKeys.keys,
  ).problems;
  if (unknown.length > 0) return unknown.map(({ where, rule }) => `${where}: ${rule}`).join('; ');
  try {
    const selected = name === 'quorate' ? selectForm(programs[name], args) : { parser: programs[name], args };
    await selected.parser.parseAsync([...selected.args], { from: 'user' });
    return null;
  } catch (thrown) {
    if (thrown instanceof CommanderError && thrown.exitCode === 0) return null;
    return thrown instanceof Error ? thrown.message : String(thrown);
  }
};

/**
 * Checks a command that is mentioned in prose, where it can be incomplete or contain "…". Returns an error if a command
 * or option name does not exist, or null.
 */
const validateMention = ({ words: [name = '', ...args] }: ShellCommand): string | null => {
  if (!isQuorateProgram(name)) return null;
  const program = programs[name];
  let current = program;
  let isAbbreviated = false;
  for (const word of args) {
    if (word === '--' || word === 'help') break;
    if (word === '--help' || word === '--version') continue;
    if (word.startsWith('--') && !word.includes('…')) {
      const form = args.map((arg) => findForm(current, arg)).find(Boolean);
      const optionExists = (isAbbreviated ? flattenWithForms(program) : [form ?? current, program]).some(
        (command) => command.name() === word || command.options.some(({ long }) => long === word.split('=')[0]),
      );
      if (!optionExists) return `${name} has no ${word} here`;
      continue;
    }
    if (word.includes('…')) isAbbreviated = true;
    if (isAbbreviated || current.commands.length === 0 || !/^\d?[a-z-]+$/.test(word)) continue;
    const subcommand = findSubcommand(current, word);
    if (subcommand === undefined)
      return current.registeredArguments.length > 0 ? null : `${name} has no command ${word} here`;
    current = subcommand;
  }
  return null;
};

const collectErrors = async (
  commands: readonly ShellCommand[],
  validate: (command: ShellCommand) => string | null | Promise<string | null>,
) => {
  const found: { readonly typed: string; readonly rejection: string }[] = [];
  for (const command of commands) {
    const rejection = await validate(command);
    if (rejection !== null) found.push({ typed: command.words.join(' '), rejection });
  }
  return found;
};

describe('commands in the documentation', () => {
  it.each(documents)('$file: the commands in code blocks are valid', async ({ text }) => {
    const shell = findCodeBlocks(text).filter(({ language }) => language === 'sh');
    expect(
      await collectErrors(
        shell.flatMap((block) => parseShellCommands(block.text)),
        validateCommand,
      ),
    ).toEqual([]);
  });

  it.each(documents)('$file: the commands and options mentioned in prose exist', async ({ text }) => {
    const mentions = [...stripCodeBlocks(text).matchAll(/[`"]((?:sudo )?quorated? [^`"\n]+)[`"]/g)].flatMap(
      ([, typed = '']) => parseShellCommands(typed.replaceAll('\\|', '|')),
    );
    expect(await collectErrors(mentions, validateMention)).toEqual([]);
  });

  it('finds more than 150 commands to check', () => {
    const all = documents.flatMap(({ text }) =>
      findCodeBlocks(text).flatMap((block) => (block.language === 'sh' ? parseShellCommands(block.text) : [])),
    );
    expect(all.filter(({ words }) => /^quorated?$/.test(words[0] ?? '')).length).toBeGreaterThan(150);
  });
});

/** Besides tests and documents, these files have strings that start with "quorate" but label a hash or a key. */
const NOT_MESSAGES = [
  '*.test.*',
  '*.md',
  '*/access/password.ts',
  '*/host-fingerprint.ts',
  '*/secret-cipher.ts',
  'packages/restic/src/index-cache.ts',
  'packages/restic/src/repository.ts',
];

/** Appends the commands of a source file's `step` and `shellCommand` calls, so that their options are checked too. */
const expandSteps = (source: string): string => {
  const steps = [...source.matchAll(/\bstep\('([a-z-]+)', [^,'`\n]+, ['`]([^'`\n]*)/g)].flatMap(
    ([, action = '', rest]) => (isAction(action) ? [`"${formatCommand(action, null, rest)}"`] : []),
  );
  const shell = [...source.matchAll(/\bshellCommand\(['`]([^'`\n]*)/g)].map(([, words]) => `"quorate ${words}"`);
  return [source, ...steps, ...shell].join('\n');
};

describe('the actions of next steps', () => {
  it('are commands of the CLI that accept their target', async () => {
    const commands = Object.values(ACTIONS).map(({ command, target }) => ({
      variables: {},
      words: ['quorate', ...command.split(' '), ...(target === undefined ? [] : ['1'])],
    }));
    const errors = await collectErrors(commands, validateCommand);
    // A step leaves further arguments to the user.
    expect(errors.filter(({ rejection }) => !/missing required argument|required option/.test(rejection))).toEqual([]);
  });
});

describe('commands in messages and scripts', () => {
  it('exist, with their options', async () => {
    const root = path.resolve(import.meta.dirname, '../../..');
    const pattern = [
      '-E',
      'quorate |steps/advice',
      '--',
      'apps',
      'packages',
      'deploy',
      'integrations',
      'examples',
      'scripts',
    ];
    const files = execFileSync('git', ['grep', '-lI', ...pattern, ...NOT_MESSAGES.map((file) => `:!${file}`)], {
      cwd: root,
      encoding: 'utf8',
    });
    const errors: string[] = [];
    let checked = 0;
    for (const file of files.trim().split('\n')) {
      const text = expandSteps(await readFile(path.join(root, file), 'utf8')).replaceAll(/\$\{[^{}]*\}/g, '…');
      const mentions = [...text.matchAll(/(?<=["'`])(?:sudo )?(quorate [a-z][^"'`\n\\|&;#(),$]*)/g)].map(
        ([, typed = '']) => ({ variables: {}, words: typed.trim().split(/ +/) }),
      );
      checked += mentions.length;
      for (const { typed, rejection } of await collectErrors(mentions, validateMention))
        errors.push(`${file}: "${typed}": ${rejection}`);
    }
    expect(errors).toEqual([]);
    expect(checked).toBeGreaterThan(1_000);
  });
});

describe('the commands that replace those of other products and releases', () => {
  it('exist, and are complete', async () => {
    const commands = REPLACEMENTS.flatMap(([, command]) => parseShellCommands(command));
    expect(commands).toHaveLength(REPLACEMENTS.length);
    expect(await collectErrors(commands, validateCommand)).toEqual([]);
  });
});

describe('examples in the help text', () => {
  it.each(['quorate', 'quorated'] as const)('are valid for %s', async (name) => {
    const helpTexts: string[] = [];
    for (const command of flattenWithForms(programs[name]))
      command.configureOutput({ writeOut: (text) => void helpTexts.push(text) }).outputHelp();
    const examples = helpTexts
      .join('\n')
      .replaceAll(/\\\n +/g, '')
      .matchAll(/^ {2}((?:sudo )?quorated? .*?)(?: {2,}.*)?$/gm);
    expect(
      await collectErrors(
        [...examples].flatMap(([, typed = '']) => parseShellCommands(typed)),
        validateCommand,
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
    configKeys.groups.some(({ key }) => new RegExp(`^${key}:`, 'm').test(text));
  const blocks = documents.flatMap(({ file, text }) =>
    findCodeBlocks(text).flatMap((block) =>
      block.language === 'yaml' && isConfiguration(block.text) ? [{ ...block, file }] : [],
    ),
  );

  it.each(blocks)('$file:$line is accepted', async ({ text }) => {
    const file = path.join(directory, 'quorate.yaml');
    await writeFile(file, text);
    const rejection = await loadConfig({ path: file, explicitPath: true, env: {}, flags: {} }).then(
      () => null,
      (error: unknown) => (isAppError(error) ? error.message : String(error)),
    );
    expect(rejection).toBeNull();
  });
});

describe('the command checker', () => {
  it.each([
    ['quorate cluster status --watsch', /unknown option/],
    ['quorate cluster statsu', /unknown command|too many arguments/],
    ['sudo quorated join --invite x --set etcd.nam=y', /did you mean etcd\.name/],
    ['QUORATE_ETCD__NAM=x quorated serve', /did you mean QUORATE_ETCD__NAME/],
    [`q "$(quorate backup lits --json | jq '.a | (b)')"`, /unknown command|too many arguments/],
  ])('rejects the invalid command %s', async (line, rejection) => {
    const [found] = await collectErrors(parseShellCommands(line), validateCommand);
    expect(found?.rejection).toMatch(rejection);
  });

  it.each([
    ['quorate cluster backup polisy show', /no command polisy/],
    ['quorated … --cofnig FILE', /no --cofnig/],
    ['quorate cluster member remove NAME --yess', /no --yess/],
  ])('rejects the invalid mention %s', async (line, rejection) => {
    const [found] = await collectErrors(parseShellCommands(line), validateMention);
    expect(found?.rejection).toMatch(rejection);
  });

  it('splits a command line as a shell does', () => {
    const line =
      'until curl -f x > out 2>&1; do quorate job enqueue a --payload \'{"b": "c d"}\' \\\n  --wait # e\ndone';
    expect(parseShellCommands(line).map(({ words }) => words)).toContainEqual([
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
