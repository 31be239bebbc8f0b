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
import type { Session } from '../session';
import { olderLine, oneLine, table } from '../view/table';
import { bytes } from '../view/words';
import { type AddCommand, checkInput, confirm, noun, show, verb } from './command';
import { consistencyOf, LOCAL, type LocalOption, tellAge } from './local';
import { type ListOptions, showPages, withSearch } from './paging';
import { tellLost } from './watch';

const KEY = ['<key>', 'words between slashes, as db/main/master'] as const;
type Conditional = { readonly ifVersion?: string };

const conditionOf = ({ ifVersion }: Conditional): { readonly ifVersion?: number } => {
  if (ifVersion === undefined) return {};
  if (/^\d{1,15}$/.test(ifVersion)) return { ifVersion: Number(ifVersion) };
  throw new AppError('INVALID_INPUT', {
    message: `--if-version ${JSON.stringify(ifVersion)} is not a whole number`,
    hint: '"quorate kv get KEY --json" shows the version.',
  });
};

const getCommand: AddCommand = (run) =>
  verb('get', 'Print the value of a key; with --json its version too. Exit status 65: there is no such key.', [
    'quorate kv get db/main/master',
    'quorate kv get db/main/master --local',
  ])
    .argument(...KEY)
    .option(...LOCAL)
    .action(
      run(async (session, options: LocalOption, [key = '']) => {
        const input = checkInput(GetKvInputSchema, { key, ...consistencyOf(options) }, 'kv get');
        const entry = await (await session.connect()).ask(GetKvOutputSchema, (api, at) => api.kv.get.query(input, at));
        tellAge(session, entry);
        // A program gets it as it is; a terminal none of its control characters.
        show(session, entry, () => `${session.terminal.isOutTty ? entry.value.split('\n').map(oneLine).join('\n') : entry.value}\n`);
      }),
    );

const putCommand: AddCommand = (run) =>
  verb('put', 'Set a key. Exit status 75: it has another version than was expected, and stays as it is.', [
    'quorate kv put db/main/master 10.0.0.5',
    'quorate kv put db/main/master 10.0.0.6 --if-version 1780715700000',
    'quorate kv put app/settings - < settings.json',
  ])
    .argument(...KEY)
    .argument('<value>', 'text; "-" reads it from standard input, without its last line end')
    .option('--if-version <n>', 'only while the key has this version; 0: only while there is no such key')
    .action(
      run(async (session, options: Conditional, [key = '', given = '']) => {
        const value = given === '-' ? (await session.terminal.readInput(KV_VALUE_MAX_BYTES + 1)).replace(/\n$/, '') : given;
        const input = checkInput(PutKvInputSchema, { key, value, ...conditionOf(options) }, 'kv put');
        const put = await (await session.connect()).ask(PutKvOutputSchema, (api, at) => api.kv.put.mutate(input, at));
        show(session, put, () => `${key} has version ${put.version}\n`);
      }),
    );

const deleteCommand: AddCommand = (run) =>
  verb('delete', 'Delete a key. Asks for it first, unless its version is named.', ['quorate kv delete db/main/master --yes'])
    .argument(...KEY)
    .option('--if-version <n>', 'only while the key has this version')
    .option('--yes', 'do not ask')
    .action(
      run(async (session, options: Conditional & { yes?: boolean }, [key = '']) => {
        const input = checkInput(DeleteKvInputSchema, { key, ...conditionOf(options) }, 'kv delete');
        const client = await session.connect();
        if (!options.yes && input.ifVersion === undefined) await confirm(session, { word: key, doing: `deleting ${key}`, act: 'delete it', done: 'deleted' });
        const deleted = await client.ask(DeleteKvOutputSchema, (api, at) => api.kv.delete.mutate(input, at));
        show(session, deleted, () => `deleted ${key}\n`);
      }),
    );

const SHOWN_CHARS = 60;

const listView = ({ entries, nextCursor, usedBytes, quotaBytes }: ListKvOutput, prefix: string, { terminal }: Session): string => {
  if (entries.length === 0 && nextCursor === null)
    return `There is no key${prefix === '' ? '' : ` that begins with ${prefix}`}. Make one with "quorate kv put".\n`;
  const rows = table<KvEntry>(
    [
      { title: 'KEY', cell: ({ key }) => key },
      { title: 'VERSION', cell: ({ version }) => String(version), align: 'right' },
      { title: 'CHANGED', cell: ({ updatedAt }) => updatedAt, extra: 1 },
      { title: 'BY', cell: ({ updatedBy }) => updatedBy, extra: 2 },
      { title: 'VALUE', cell: ({ value }) => (value.length > SHOWN_CHARS ? `${value.slice(0, SHOWN_CHARS - 1)}…` : value) },
    ],
    entries,
    terminal,
  );
  return `${rows}\nAll keys take ${bytes(usedBytes)} of ${bytes(quotaBytes)}.\n${olderLine(`kv list ${prefix}`.trim(), nextCursor)}`;
};

const listCommand: AddCommand = (run) =>
  withSearch('key or value', verb('list', 'List keys with their values.', ['quorate kv list', 'quorate kv list db/ --all --json']))
    .argument('[prefix]', 'only keys that begin so')
    .option(...LOCAL)
    .action(
      run(async (session, options: ListOptions & LocalOption, [prefix = '']) => {
        const input = checkInput(ListKvInputSchema, { prefix, ...consistencyOf(options) }, 'kv list');
        const client = await session.connect();
        await showPages(session, options, {
          read: (page) => client.ask(ListKvOutputSchema, (api, at) => api.kv.list.query({ ...input, ...page }, at)),
          join: (before, next) => ({ ...before, entries: [...before.entries, ...next.entries], nextCursor: next.nextCursor }),
          view: (page) => listView(page, prefix, session),
        });
      }),
    );

/** After a gap that cannot be told change by change, what differs from what was printed is. */
const changesIn = (message: KvMessage, printed: ReadonlyMap<string, number>): readonly Exclude<KvMessage, { kind: 'reset' }>[] => {
  if (message.kind !== 'reset') return [message];
  const present = new Set(message.entries.map(({ key }) => key));
  return [
    ...[...printed.keys()].filter((key) => !present.has(key)).map((key) => ({ kind: 'delete' as const, key })),
    ...message.entries.filter(({ key, version }) => printed.get(key) !== version).map((entry) => ({ kind: 'put' as const, entry })),
  ];
};

const watchCommand: AddCommand = (run) =>
  verb('watch', 'Print a key, and each change of it, until interrupted. Goes on at another replica, and leaves nothing out.', [
    'quorate kv watch db/main/master',
    `quorate kv watch db/ --prefix --json | jq --unbuffered -r 'select(.kind == "put") | .entry.value'`,
  ])
    .argument(...KEY)
    .option('--prefix', 'all keys that begin so')
    .action(
      run(async (session, { prefix }: { prefix?: boolean }, [key = '']) => {
        const input = checkInput(WatchKvInputSchema, prefix ? { prefix: key } : { key }, 'kv watch');
        const client = await session.connect();
        const printed = new Map<string, number>();
        for await (const message of client.follow(KvMessageSchema, (api, observer) => api.kv.watch.subscribe(input, observer), { onLost: tellLost(session) }))
          for (const change of changesIn(message, printed)) {
            if (change.kind === 'put') printed.set(change.entry.key, change.entry.version);
            else printed.delete(change.key);
            show(
              session,
              change,
              () => `${change.kind === 'put' ? `put ${change.entry.key} ${change.entry.version} ${oneLine(change.entry.value)}` : `delete ${change.key}`}\n`,
            );
          }
      }),
    );

/** `quorate kv …`. */
export const kvCommand = noun('kv', 'Keys and values of your own: what programs agree on, as who is the master of a database.', [
  getCommand,
  putCommand,
  deleteCommand,
  listCommand,
  watchCommand,
]);
