import {
  CreatePoolInputSchema,
  EditPoolInputSchema,
  type GetPoolOutput,
  GetPoolOutputSchema,
  ListPoolsOutputSchema,
  NamedPoolSchema,
  type Pool,
  PoolScanResultSchema,
  PoolSchema,
  PoolTaskSchema,
  type PoolVolume,
} from '@quorate/core/api/pools';
import type { Command } from 'commander';
import type { Session } from '../session';
import { oneLine, pairs, table } from '../view/table';
import { ago, bytes, count } from '../view/words';
import { type AddCommand, checkInput, confirm, noun, show, verb } from './command';
import { followTask } from './vm-task';

type OnNode = Pool['nodes'][number];
type Nodes = { readonly node: string[] };

const NAME = ['<name>', 'as "quorate pool list" shows it'] as const;

const withNodes = (command: Command): Command =>
  command.requiredOption('--node <name>', 'a node that has the directory; repeat it for each', (node, before: string[] | undefined) => [
    ...(before ?? []),
    node,
  ]);

const sizeOf = (amount: number | null): string => (amount === null ? '-' : bytes(amount));

const sharingOf = ({ isShared, locksHold }: Pool): string => {
  if (!isShared) return 'each node has a directory of its own';
  if (locksHold === null) return 'shared; with one node, locks could not be tried';
  return locksHold ? 'shared; locks hold between its nodes' : 'shared; locks do NOT hold between its nodes: QEMU would let two of them write to one disk';
};

const stateOf = ({ problem, state }: OnNode): string => oneLine(problem ?? state);

const scanOf = ({ lastScan }: Pool, { terminal }: Session): string =>
  lastScan === null ? 'never' : `${ago(lastScan.at, terminal.now())}: ${lastScan.appeared} appeared, ${lastScan.missing} missing`;

const listView = (pools: readonly Pool[], session: Session): string => {
  const rows = pools.flatMap((pool) => pool.nodes.map((on) => ({ pool, on })));
  if (rows.length === 0) return 'There is no node, and so no pool: "quorate node token create".\n';
  const sharing = ({ isShared, locksHold }: Pool): string => (isShared ? `yes${locksHold === false ? ', no locks' : ''}` : 'no');
  return table<(typeof rows)[number]>(
    [
      { title: 'NAME', cell: ({ pool }) => pool.name },
      { title: 'NODE', cell: ({ on }) => on.node },
      { title: 'PATH', cell: ({ pool }) => pool.path ?? '-', extra: 1 },
      { title: 'SHARED', cell: ({ pool }) => sharing(pool) },
      { title: 'FREE', cell: ({ on }) => sizeOf(on.freeBytes), align: 'right' },
      { title: 'VOLUMES', cell: ({ on }) => String(on.volumes ?? '-'), align: 'right' },
      { title: 'LAST SCAN', cell: ({ pool }) => scanOf(pool, session), extra: 2 },
      { title: 'STATE', cell: ({ on }) => stateOf(on) },
    ],
    rows,
    session.terminal,
  );
};

const poolView = (pool: Pool, session: Session): string =>
  pairs([
    ['Pool', pool.name],
    ['Directory', pool.path ?? 'below the data of each node'],
    ['Sharing', sharingOf(pool)],
    ...pool.nodes.map((on) => [`On ${on.node}`, on.state === 'ready' ? `${sizeOf(on.freeBytes)} of ${sizeOf(on.totalBytes)} free` : stateOf(on)] as const),
    ['Last scan', scanOf(pool, session)],
  ]);

const volumesView = ({ volumes, isComplete }: GetPoolOutput, { terminal }: Session): string => {
  const rows = table<PoolVolume>(
    [
      { title: 'VOLUME', cell: ({ name }) => oneLine(name) },
      { title: 'NODE', cell: ({ node }) => node ?? 'all' },
      { title: 'STATE', cell: ({ state }) => state },
      { title: 'OF', cell: ({ owner }) => (owner === null ? '-' : `${owner.kind} ${owner.name}`) },
      { title: 'TAKES', cell: ({ sizeBytes }) => sizeOf(sizeBytes), align: 'right' },
      { title: 'SIZE', cell: ({ virtualBytes }) => sizeOf(virtualBytes), align: 'right', extra: 1 },
    ],
    volumes,
    terminal,
  );
  return `\n${volumes.length === 0 ? 'No volumes.\n' : rows}${isComplete ? '' : 'This is not all: a node does not answer, or has more than it tells.\n'}`;
};

const listCommand: AddCommand = (run) =>
  verb('list', 'List pools, with the room and the volumes that each node sees in them now.', ['quorate pool list']).action(
    run(async (session) => {
      const list = await (await session.connect()).ask(ListPoolsOutputSchema, (api, at) => api.pools.list.query(undefined, at));
      show(session, list, () => listView(list.pools, session));
    }),
  );

const showCommand: AddCommand = (run) =>
  verb('show', 'Show a pool, its volumes and whose they are.', ['quorate pool show local'])
    .argument(...NAME)
    .action(
      run(async (session, _options, [name = '']) => {
        checkInput(NamedPoolSchema, { name }, 'pool show');
        const found = await (await session.connect()).ask(GetPoolOutputSchema, (api, at) => api.pools.get.query({ name }, at));
        show(session, found, () => poolView(found.pool, session) + volumesView(found, session));
      }),
    );

const createCommand: AddCommand = (run) =>
  withNodes(
    verb('create', 'Make a directory a pool. On several nodes a trial shows whether it is the same, and whether locks hold. Needs the role admin.', [
      'quorate pool create fast --node n1 --path /srv/fast',
      'quorate pool create nas --node n1 --node n2 --path /mnt/nas --shared',
    ]),
  )
    .argument('<name>', 'of the pool')
    .requiredOption('--path <directory>', 'that is there on each of them')
    .option('--shared', 'it is the same directory on all of them')
    .action(
      run(async (session, { node: nodes, path, shared = false }: Nodes & { readonly path: string; readonly shared?: boolean }, [name = '']) => {
        const input = checkInput(CreatePoolInputSchema, { name, nodes, path: path.replace(/(?<=.)\/+$/, ''), shared }, 'pool create');
        const pool = await (await session.connect()).ask(PoolSchema, (api, at) => api.pools.create.mutate(input, at));
        show(session, pool, () => poolView(pool, session));
      }),
    );

const editCommand: AddCommand = (run) =>
  withNodes(
    verb('set', 'Name all nodes that have a pool from now on, and make its trial again. Needs the role admin.', [
      'quorate pool edit nas --node n1 --node n2 --node n3',
    ]),
  )
    .argument(...NAME)
    .action(
      run(async (session, { node: nodes }: Nodes, [name = '']) => {
        const input = checkInput(EditPoolInputSchema, { name, nodes }, 'pool edit');
        const pool = await (await session.connect()).ask(PoolSchema, (api, at) => api.pools.edit.mutate(input, at));
        show(session, pool, () => poolView(pool, session));
      }),
    );

const scanCommand: AddCommand = (run) =>
  verb('scan', 'Have a job find what has appeared in a pool since its last scan, and what is missing.', ['quorate pool scan fast --wait'])
    .argument(...NAME)
    .option('--wait', 'until it is done, and tell what it found')
    .action(
      run(async (session, { wait }: { readonly wait?: boolean }, [name = '']) => {
        checkInput(NamedPoolSchema, { name }, 'pool scan');
        const client = await session.connect();
        const task = await client.ask(PoolTaskSchema, (api, at) => api.pools.scan.mutate({ name }, at));
        if (!wait) return show(session, task, () => `${task.jobId}\n`);
        const found = PoolScanResultSchema.parse((await followTask(session, client, task.jobId)).result);
        const lines = [
          `${name}: ${count(found.volumes, 'volume')}, ${found.appeared} appeared, ${found.missing} missing, ${bytes(found.freeBytes)} free`,
          ...found.first.appeared.map((volume) => `appeared: ${volume}`),
          ...found.first.missing.map((volume) => `missing: ${volume}`),
          ...found.unanswered.map((node) => `left out: ${node}, which does not tell of it`),
        ];
        show(session, found, () => lines.map((line) => `${oneLine(line)}\n`).join(''));
      }),
    );

const deleteCommand: AddCommand = (run) =>
  verb('delete', 'Forget a pool that nothing uses. Its directory stays, with all that is in it. Needs the role admin.', ['quorate pool delete fast --yes'])
    .argument(...NAME)
    .option('--yes', 'do not ask')
    .action(
      run(async (session, { yes }: { readonly yes?: boolean }, [name = '']) => {
        checkInput(NamedPoolSchema, { name }, 'pool delete');
        const client = await session.connect();
        if (!yes) await confirm(session, { word: name, doing: `deleting the pool ${name}`, act: 'forget it', done: 'deleted' });
        show(session, await client.ask(NamedPoolSchema, (api, at) => api.pools.delete.mutate({ name, confirm: name }, at)), () => `deleted ${name}\n`);
      }),
    );

/** `quorate pool …`. */
export const poolCommand = noun('pool', 'Storage pools: directories of nodes, in which the disks of machines lie.', [
  listCommand,
  showCommand,
  createCommand,
  editCommand,
  scanCommand,
  deleteCommand,
]);
