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
import { formatTime } from '@quorate/core/text/format';
import type { Session } from '../session';
import { olderLine, oneLine, table } from '../view/table';
import { bytes } from '../view/words';
import { type AddCommand, checkInput, confirm, noun, show, verb } from './command';
import { consistencyOf, LOCAL, type LocalOption, tellAge } from './local';
import { type ListOptions, showPages, withSearch } from './paging';
import { tellLost } from './watch';

const KEY = ['<key>', 'key name, with slashes as separators, such as db/main/master'] as const;
type Conditional = { readonly ifVersion?: string };

const conditionOf = ({ ifVersion }: Conditional): { readonly ifVersion?: number } => {
  if (ifVersion === undefined) return {};
  if (/^\d{1,15}$/.test(ifVersion)) return { ifVersion: Number(ifVersion) };
  throw new AppError('INVALID_INPUT', {
    message: `--if-version ${JSON.stringify(ifVersion)} is not a whole number`,
    hint: 'Run "quorate kv get KEY --json" to see the current version.',
  });
};

const getCommand: AddCommand = (run) =>
  verb(
    'get',
    'Print the value of a key. With --json, also prints its version. Exits with status 65 if the key does not exist.',
    ['quorate kv get db/main/master', 'quorate kv get db/main/master --local'],
  )
    .argument(...KEY)
    .option(...LOCAL)
    .action(
      run(async (session, options: LocalOption, [key = '']) => {
        const input = checkInput(GetKvInputSchema, { key, ...consistencyOf(options) }, 'kv get');
        const entry = await (await session.connect()).ask(GetKvOutputSchema, (api, at) => api.kv.get.query(input, at));
        tellAge(session, entry);
        // A program gets it as it is; a terminal none of its control characters.
        show(
          session,
          entry,
          () => `${session.terminal.isOutTty ? entry.value.split('\n').map(oneLine).join('\n') : entry.value}\n`,
        );
      }),
    );

const putCommand: AddCommand = (run) =>
  verb(
    'put',
    'Set the value of a key. Exits with status 75 and leaves the key unchanged if --if-version does not match.',
    [
      'quorate kv put db/main/master 10.0.0.5',
      'quorate kv put db/main/master 10.0.0.6 --if-version 1780715700000',
      'quorate kv put app/settings - < settings.json',
    ],
  )
    .argument(...KEY)
    .argument('<value>', 'text value, or "-" to read it from standard input (the trailing newline is removed)')
    .option('--if-version <n>', 'write only if the key has this version (0 means that the key must not exist)')
    .action(
      run(async (session, options: Conditional, [key = '', given = '']) => {
        const value =
          given === '-' ? (await session.terminal.readInput(KV_VALUE_MAX_BYTES + 1)).replace(/\n$/, '') : given;
        const input = checkInput(PutKvInputSchema, { key, value, ...conditionOf(options) }, 'kv put');
        const put = await (await session.connect()).ask(PutKvOutputSchema, (api, at) => api.kv.put.mutate(input, at));
        show(session, put, () => `set ${key} (version ${put.version})\n`);
      }),
    );

const deleteCommand: AddCommand = (run) =>
  verb('delete', 'Delete a key. Prompts for confirmation unless --if-version is specified.', [
    'quorate kv delete db/main/master --yes',
  ])
    .argument(...KEY)
    .option('--if-version <n>', 'delete only if the key has this version')
    .option('--yes', 'skip the confirmation prompt')
    .action(
      run(async (session, options: Conditional & { yes?: boolean }, [key = '']) => {
        const input = checkInput(DeleteKvInputSchema, { key, ...conditionOf(options) }, 'kv delete');
        const client = await session.connect();
        if (!options.yes && input.ifVersion === undefined)
          await confirm(session, { word: key, doing: `deleting ${key}`, act: 'delete this key', done: 'deleted' });
        const deleted = await client.ask(DeleteKvOutputSchema, (api, at) => api.kv.delete.mutate(input, at));
        show(session, deleted, () => `deleted ${key}\n`);
      }),
    );

const SHOWN_CHARS = 60;

const listView = (
  { entries, nextCursor, usedBytes, quotaBytes }: ListKvOutput,
  prefix: string,
  { terminal }: Session,
): string => {
  if (entries.length === 0 && nextCursor === null)
    return `No keys found${prefix === '' ? '' : ` with the prefix ${prefix}`}. Create one with "quorate kv put".\n`;
  const rows = table<KvEntry>(
    [
      { title: 'KEY', cell: ({ key }) => key },
      { title: 'VERSION', cell: ({ version }) => String(version), align: 'right' },
      { title: 'MODIFIED', cell: ({ updatedAt }) => formatTime(updatedAt), extra: 1 },
      { title: 'MODIFIED BY', cell: ({ updatedBy }) => updatedBy, extra: 2 },
      {
        title: 'VALUE',
        cell: ({ value }) => (value.length > SHOWN_CHARS ? `${value.slice(0, SHOWN_CHARS - 1)}…` : value),
      },
    ],
    entries,
    terminal,
  );
  return `${rows}\nThe key-value store uses ${bytes(usedBytes)} of its ${bytes(quotaBytes)} quota.\n${olderLine(`kv list ${prefix}`.trim(), nextCursor)}`;
};

const listCommand: AddCommand = (run) =>
  withSearch(
    'key or value',
    verb('list', 'List keys and their values.', ['quorate kv list', 'quorate kv list db/ --all --json']),
  )
    .argument('[prefix]', 'list only keys that start with this prefix')
    .option(...LOCAL)
    .action(
      run(async (session, options: ListOptions & LocalOption, [prefix = '']) => {
        const input = checkInput(ListKvInputSchema, { prefix, ...consistencyOf(options) }, 'kv list');
        const client = await session.connect();
        await showPages(session, options, {
          read: (page) => client.ask(ListKvOutputSchema, (api, at) => api.kv.list.query({ ...input, ...page }, at)),
          join: (before, next) => ({
            ...before,
            entries: [...before.entries, ...next.entries],
            nextCursor: next.nextCursor,
          }),
          view: (page) => listView(page, prefix, session),
        });
      }),
    );

/** After a gap that cannot be told change by change, what differs from what was printed is. */
const changesIn = (
  message: KvMessage,
  printed: ReadonlyMap<string, number>,
): readonly Exclude<KvMessage, { kind: 'reset' }>[] => {
  if (message.kind !== 'reset') return [message];
  const present = new Set(message.entries.map(({ key }) => key));
  return [
    ...[...printed.keys()].filter((key) => !present.has(key)).map((key) => ({ kind: 'delete' as const, key })),
    ...message.entries
      .filter(({ key, version }) => printed.get(key) !== version)
      .map((entry) => ({ kind: 'put' as const, entry })),
  ];
};

const watchCommand: AddCommand = (run) =>
  verb(
    'watch',
    'Print a key and stream its changes until interrupted. Fails over to another replica without missing changes.',
    [
      'quorate kv watch db/main/master',
      `quorate kv watch db/ --prefix --json | jq --unbuffered -r 'select(.kind == "put") | .entry.value'`,
    ],
  )
    .argument(...KEY)
    .option('--prefix', 'watch all keys that start with <key>')
    .action(
      run(async (session, { prefix }: { prefix?: boolean }, [key = '']) => {
        const input = checkInput(WatchKvInputSchema, prefix ? { prefix: key } : { key }, 'kv watch');
        const client = await session.connect();
        const printed = new Map<string, number>();
        for await (const message of client.follow(
          KvMessageSchema,
          (api, observer) => api.kv.watch.subscribe(input, observer),
          { onLost: tellLost(session) },
        ))
          for (const change of changesIn(message, printed)) {
            if (change.kind === 'put') printed.set(change.entry.key, change.entry.version);
            else printed.delete(change.key);
            show(
              session,
              change,
              () =>
                `${change.kind === 'put' ? `put ${change.entry.key} ${change.entry.version} ${oneLine(change.entry.value)}` : `delete ${change.key}`}\n`,
            );
          }
      }),
    );

/** `quorate kv …`. */
export const kvCommand = noun(
  'kv',
  'Read, write and watch keys in the replicated key-value store, which holds data for your applications.',
  [getCommand, putCommand, deleteCommand, listCommand, watchCommand],
);
