// Implements `quorate kv`, the client for the replicated key-value store that applications can use.

import {
  DeleteKvInputSchema,
  DeleteKvOutputSchema,
  GetKvInputSchema,
  GetKvOutputSchema,
  KV_VALUE_MAX_BYTES,
  type KvEntry,
  type KvMessage,
  KvMessageSchema,
  ListKvInputSchema,
  type ListKvOutput,
  ListKvOutputSchema,
  PutKvInputSchema,
  PutKvOutputSchema,
  WatchKvInputSchema,
} from '@quorate/core/api/kv';
import { AppError } from '@quorate/core/errors/app-error';
import { formatBytes, formatTime } from '@quorate/core/text/format';
import { decodeUtf8 } from '@quorate/core/text/user-text';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import type { Session } from '../session';
import type { CommandFactory } from '../usage/command-factory';
import { withForms } from '../usage/forms';
import { formatTable } from '../view/table';
import { confirm, defineCommand, defineCommandGroup, printResult, validateInput } from './command';
import { LOCAL_OPTION, type LocalOption, toConsistencyInput, warnIfStale } from './local-read';
import { type ListOptions, printPages, withPagingAndSearch } from './paging';
import { createDisconnectReporter } from './watch';

const KEY_ARGUMENT = ['<key>', 'key name, with slashes as separators, such as db/main/master'] as const;
type VersionOption = { readonly ifVersion?: string };

const parseVersionCondition = ({ ifVersion }: VersionOption): { readonly ifVersion?: number } => {
  if (ifVersion === undefined) return {};
  if (/^\d+$/.test(ifVersion) && Number.isSafeInteger(Number(ifVersion))) return { ifVersion: Number(ifVersion) };
  throw new AppError('INVALID_INPUT', {
    message: `--if-version ${JSON.stringify(ifVersion)} is not a whole number`,
    hint: 'Run "quorate kv get KEY --json" to see the current version.',
  });
};

const getCommand: CommandFactory = (run) =>
  defineCommand(
    'get',
    'Print the value of a key. With --json, also prints its version. Exits with status 65 if the key does not exist.',
    ['quorate kv get db/main/master', 'quorate kv get db/main/master --local'],
  )
    .argument(...KEY_ARGUMENT)
    .option(...LOCAL_OPTION)
    .action(
      run(async (session, options: LocalOption, [key = '']) => {
        const input = validateInput(GetKvInputSchema, { key, ...toConsistencyInput(options) }, 'kv get');
        const entry = await (await session.connect()).request(GetKvOutputSchema, (api, callOptions) =>
          api.kv.get.query(input, callOptions),
        );
        warnIfStale(session, entry);
        // Pipes and files receive the value unchanged. For a terminal, control characters are replaced.
        printResult(
          session,
          entry,
          () => `${session.terminal.isOutTty ? entry.value.split('\n').map(sanitizeLine).join('\n') : entry.value}\n`,
        );
      }),
    );

const putCommand: CommandFactory = (run) =>
  defineCommand(
    'put',
    'Set the value of a key. Exits with status 75 and leaves the key unchanged if --if-version does not match.',
    [
      'quorate kv put db/main/master 10.0.0.5',
      'quorate kv put db/main/master 10.0.0.6 --if-version 1780715700000000',
      'quorate kv put app/settings - < settings.json',
    ],
  )
    .argument(...KEY_ARGUMENT)
    .argument('<value>', 'text value, or "-" to read it from standard input (the trailing newline is removed)')
    .option('--if-version <n>', 'write only if the key has this version (0 means that the key must not exist)')
    .action(
      run(async (session, options: VersionOption, [key = '', valueArgument = '']) => {
        const value =
          valueArgument === '-'
            ? decodeUtf8(await session.terminal.readInputBytes(KV_VALUE_MAX_BYTES + 2), 'standard input').replace(
                /\r?\n$/,
                '',
              )
            : valueArgument;
        const input = validateInput(PutKvInputSchema, { key, value, ...parseVersionCondition(options) }, 'kv put');
        const result = await (await session.connect()).request(PutKvOutputSchema, (api, callOptions) =>
          api.kv.put.mutate(input, callOptions),
        );
        printResult(session, result, () => `set ${key} (version ${result.version})\n`);
      }),
    );

const deleteCommand: CommandFactory = (run) =>
  defineCommand('delete', 'Delete a key. Prompts for confirmation unless --if-version is specified.', [
    'quorate kv delete db/main/master --yes',
  ])
    .argument(...KEY_ARGUMENT)
    .option('--if-version <n>', 'delete only if the key has this version')
    .option('--yes', 'skip the confirmation prompt')
    .action(
      run(async (session, options: VersionOption & { yes?: boolean }, [key = '']) => {
        const input = validateInput(DeleteKvInputSchema, { key, ...parseVersionCondition(options) }, 'kv delete');
        const client = await session.connect();
        if (!options.yes && input.ifVersion === undefined)
          await confirm(session, {
            expected: key,
            operation: `deleting ${key}`,
            action: 'delete this key',
            pastParticiple: 'deleted',
          });
        const deleted = await client.request(DeleteKvOutputSchema, (api, callOptions) =>
          api.kv.delete.mutate(input, callOptions),
        );
        printResult(session, deleted, () => `deleted ${key}\n`);
      }),
    );

const MAX_VALUE_CHARS = 60;

const formatEntries = (
  { entries, nextCursor, usedBytes, quotaBytes }: ListKvOutput,
  prefix: string,
  { terminal }: Session,
): string => {
  if (entries.length === 0 && nextCursor === null)
    return `No keys found${prefix === '' ? '' : ` with the prefix ${prefix}`}. Create one with "quorate kv put".\n`;
  const rows = formatTable<KvEntry>(
    [
      { title: 'KEY', cell: ({ key }) => key },
      { title: 'VERSION', cell: ({ version }) => String(version), align: 'right' },
      { title: 'MODIFIED', cell: ({ updatedAt }) => formatTime(updatedAt), extra: 1 },
      { title: 'MODIFIED BY', cell: ({ updatedBy }) => updatedBy, extra: 2 },
      {
        title: 'VALUE',
        cell: ({ value }) => (value.length > MAX_VALUE_CHARS ? `${value.slice(0, MAX_VALUE_CHARS - 1)}…` : value),
      },
    ],
    entries,
    terminal,
  );
  return `${rows}\nThe key-value store uses ${formatBytes(usedBytes)} of its ${formatBytes(quotaBytes)} quota.\n`;
};

const listCommand: CommandFactory = (run) =>
  withPagingAndSearch(
    'key or value',
    defineCommand('list', 'List keys and their values.', ['quorate kv list', 'quorate kv list db/ --json']),
  )
    .argument('[prefix]', 'list only keys that start with this prefix')
    .option(...LOCAL_OPTION)
    .action(
      run(async (session, options: ListOptions & LocalOption, [prefix = '']) => {
        const input = validateInput(ListKvInputSchema, { prefix, ...toConsistencyInput(options) }, 'kv list');
        const client = await session.connect();
        await printPages(session, options, {
          read: (page) =>
            client.request(ListKvOutputSchema, (api, callOptions) =>
              api.kv.list.query({ ...input, ...page }, callOptions),
            ),
          merge: (previous, next) => ({
            ...previous,
            entries: [...previous.entries, ...next.entries],
            nextCursor: next.nextCursor,
          }),
          view: (page) => formatEntries(page, prefix, session),
        });
      }),
    );

/**
 * Converts a watch message to a list of changes. After a gap that the server cannot replay, it sends a `reset` with all
 * current entries, which this function compares with the versions that were already printed.
 */
const toChanges = (
  message: KvMessage,
  printedVersions: ReadonlyMap<string, number>,
): readonly Exclude<KvMessage, { kind: 'reset' }>[] => {
  if (message.kind !== 'reset') return [message];
  const currentKeys = new Set(message.entries.map(({ key }) => key));
  return [
    ...[...printedVersions.keys()]
      .filter((key) => !currentKeys.has(key))
      .map((key) => ({ kind: 'delete' as const, key })),
    ...message.entries
      .filter(({ key, version }) => printedVersions.get(key) !== version)
      .map((entry) => ({ kind: 'put' as const, entry })),
  ];
};

const watchCommand: CommandFactory = (run) =>
  defineCommand(
    '--watch',
    'Print a key and stream its changes until interrupted. Fails over to another replica without missing changes.',
    [
      'quorate kv get --watch db/main/master',
      `quorate kv get --watch db/ --prefix --json | jq --unbuffered -r 'select(.kind == "put") | .entry.value'`,
    ],
  )
    .argument(...KEY_ARGUMENT)
    .option('--prefix', 'watch all keys that start with <key>')
    .action(
      run(async (session, { prefix }: { prefix?: boolean }, [key = '']) => {
        const input = validateInput(WatchKvInputSchema, prefix ? { prefix: key } : { key }, 'kv get --watch');
        const client = await session.connect();
        const printedVersions = new Map<string, number>();
        for await (const message of client.follow(
          KvMessageSchema,
          (api, observer) => api.kv.watch.subscribe(input, observer),
          { onLost: createDisconnectReporter(session) },
        ))
          for (const change of toChanges(message, printedVersions)) {
            if (change.kind === 'put') printedVersions.set(change.entry.key, change.entry.version);
            else printedVersions.delete(change.key);
            printResult(
              session,
              change,
              () =>
                `${change.kind === 'put' ? `put ${change.entry.key} ${change.entry.version} ${sanitizeLine(change.entry.value)}` : `delete ${change.key}`}\n`,
            );
          }
      }),
    );

export const kvCommand = defineCommandGroup(
  'kv',
  'Read, write and watch keys in the replicated key-value store, which holds data for your applications.',
  [withForms(getCommand, [watchCommand]), putCommand, deleteCommand, listCommand],
);
