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
import { withoutTrailingSlashes } from '@quorate/core/text/strings';
import type { Command } from 'commander';
import type { Session } from '../session';
import { oneLine, pairs, table } from '../view/table';
import { ago, bytes, count } from '../view/words';
import { type AddCommand, checkInput, confirm, noun, show, verb } from './command';
import { followTask, YES } from './vm-task';

type OnNode = Pool['nodes'][number];
type Nodes = { readonly node: string[] };

const NAME = ['<pool>', 'name of the storage pool'] as const;

const OWNER_KINDS = { vm: 'VM', image: 'image', backup: 'backup' } as const;

const withNodes = (command: Command): Command =>
  command.requiredOption(
    '--node <node>',
    "node that has the pool's directory; repeat the option for each node",
    (node, before: string[] | undefined) => [...(before ?? []), node],
  );

const sizeOf = (amount: number | null): string => (amount === null ? '-' : bytes(amount));

const sharingOf = ({ isShared, supportsLocks }: Pool): string => {
  if (!isShared) return 'no (each node has a separate directory)';
  if (supportsLocks === null) return 'yes (file locking was not tested because the pool has only one node)';
  return supportsLocks
    ? 'yes (file locking works across nodes)'
    : 'yes (file locking does NOT work across nodes, so QEMU cannot prevent two nodes from writing to the same disk)';
};

const stateOf = ({ problem, state }: OnNode): string => oneLine(problem ?? state);

const scanOf = ({ lastScan }: Pool, { terminal }: Session): string =>
  lastScan === null
    ? 'never'
    : `${ago(lastScan.at, terminal.now())} (${count(lastScan.appeared, 'new volume')}, ${lastScan.missing} missing)`;

const listView = (pools: readonly Pool[], session: Session): string => {
  const rows = pools.flatMap((pool) => pool.nodes.map((on) => ({ pool, on })));
  if (rows.length === 0)
    return 'No storage pools found, because the cluster has no nodes. To add a node, run "quorate node token create".\n';
  const sharing = ({ isShared, supportsLocks }: Pool): string =>
    isShared ? `yes${supportsLocks === false ? ', no file locking' : ''}` : 'no';
  return table<(typeof rows)[number]>(
    [
      { title: 'NAME', cell: ({ pool }) => pool.name },
      { title: 'NODE', cell: ({ on }) => on.node },
      { title: 'PATH', cell: ({ pool }) => pool.path ?? '-', extra: 1 },
      { title: 'SHARED', cell: ({ pool }) => sharing(pool) },
      { title: 'FREE', cell: ({ on }) => sizeOf(on.freeBytes), align: 'right' },
      { title: 'VOLUMES', cell: ({ on }) => String(on.volumes ?? '-'), align: 'right' },
      { title: 'LAST SCAN', cell: ({ pool }) => scanOf(pool, session), extra: 2 },
      { title: 'CAPACITY', cell: ({ on }) => sizeOf(on.totalBytes), align: 'right', isWideOnly: true },
      { title: 'VMS', cell: ({ pool }) => pool.vms.join(',') || '-', isWideOnly: true },
      { title: 'STATE', cell: ({ on }) => stateOf(on) },
    ],
    rows,
    session.terminal,
  );
};

const poolView = (pool: Pool, session: Session): string =>
  pairs([
    ['Name', pool.name],
    ['Directory', pool.path ?? "inside each node's data directory"],
    ['Shared', sharingOf(pool)],
    ...pool.nodes.map(
      (on) =>
        [
          `Node ${on.node}`,
          on.state === 'ready' ? `${sizeOf(on.freeBytes)} of ${sizeOf(on.totalBytes)} free` : stateOf(on),
        ] as const,
    ),
    ['Last scan', scanOf(pool, session)],
  ]);

const volumesView = ({ volumes, isComplete }: GetPoolOutput, { terminal }: Session): string => {
  const rows = table<PoolVolume>(
    [
      { title: 'VOLUME', cell: ({ name }) => oneLine(name) },
      { title: 'NODE', cell: ({ node }) => node ?? 'all' },
      { title: 'STATE', cell: ({ state }) => (state === 'appeared' ? 'new' : state) },
      { title: 'OWNER', cell: ({ owner }) => (owner === null ? '-' : `${OWNER_KINDS[owner.kind]} ${owner.name}`) },
      { title: 'USED', cell: ({ sizeBytes }) => sizeOf(sizeBytes), align: 'right' },
      { title: 'VIRTUAL SIZE', cell: ({ virtualBytes }) => sizeOf(virtualBytes), align: 'right', extra: 1 },
    ],
    volumes,
    terminal,
  );
  return `\n${volumes.length === 0 ? 'No volumes.\n' : rows}${isComplete ? '' : 'This list is incomplete because a node did not respond or has too many volumes to list.\n'}`;
};

const listCommand: AddCommand = (run) =>
  verb('list', 'List storage pools with their free space and number of volumes on each node.', [
    'quorate pool list',
  ]).action(
    run(async (session) => {
      const list = await (await session.connect()).ask(ListPoolsOutputSchema, (api, at) =>
        api.pools.list.query(undefined, at),
      );
      show(session, list, () => listView(list.pools, session));
    }),
  );

const showCommand: AddCommand = (run) =>
  verb('show', 'Show a storage pool, its volumes and their owners.', ['quorate pool show local'])
    .argument(...NAME)
    .action(
      run(async (session, _options, [name = '']) => {
        checkInput(NamedPoolSchema, { name }, 'pool show');
        const found = await (await session.connect()).ask(GetPoolOutputSchema, (api, at) =>
          api.pools.get.query({ name }, at),
        );
        show(session, found, () => poolView(found.pool, session) + volumesView(found, session));
      }),
    );

const createCommand: AddCommand = (run) =>
  withNodes(
    verb(
      'create',
      'Create a storage pool from an existing directory. If the pool has several nodes, Quorate tests whether they share the directory and whether file locking works. Requires the admin role.',
      [
        'quorate pool create fast --node n1 --path /srv/fast',
        'quorate pool create nas --node n1 --node n2 --path /mnt/nas --shared',
      ],
    ),
  )
    .argument('<name>', 'name of the new storage pool')
    .requiredOption('--path <directory>', 'absolute path of the directory, which must already exist on each node')
    .option(
      '--shared',
      'mark the pool as shared; its directory must be on storage that all of its nodes mount, such as NFS',
    )
    .action(
      run(
        async (
          session,
          { node: nodes, path, shared = false }: Nodes & { readonly path: string; readonly shared?: boolean },
          [name = ''],
        ) => {
          const input = checkInput(
            CreatePoolInputSchema,
            { name, nodes, path: withoutTrailingSlashes(path), shared },
            'pool create',
          );
          const pool = await (await session.connect()).ask(PoolSchema, (api, at) => api.pools.create.mutate(input, at));
          show(session, pool, () => poolView(pool, session));
        },
      ),
    );

const editCommand: AddCommand = (run) =>
  withNodes(
    verb(
      'set',
      'Replace the list of nodes in a storage pool. Quorate tests the directory and file locking again. Requires the admin role.',
      ['quorate pool set nas --node n1 --node n2 --node n3'],
    ),
  )
    .argument(...NAME)
    .action(
      run(async (session, { node: nodes }: Nodes, [name = '']) => {
        const input = checkInput(EditPoolInputSchema, { name, nodes }, 'pool set');
        const pool = await (await session.connect()).ask(PoolSchema, (api, at) => api.pools.edit.mutate(input, at));
        show(session, pool, () => poolView(pool, session));
      }),
    );

const scanCommand: AddCommand = (run) =>
  verb('scan', 'Start a job that scans a storage pool for new and missing volumes.', ['quorate pool scan fast --wait'])
    .argument(...NAME)
    .option('--wait', 'wait for the scan to finish and print the result')
    .action(
      run(async (session, { wait }: { readonly wait?: boolean }, [name = '']) => {
        checkInput(NamedPoolSchema, { name }, 'pool scan');
        const client = await session.connect();
        const task = await client.ask(PoolTaskSchema, (api, at) => api.pools.scan.mutate({ name }, at));
        if (!wait) return show(session, task, () => `${task.jobId}\n`);
        const found = PoolScanResultSchema.parse((await followTask(session, client, task.jobId)).result);
        const lines = [
          `Storage pool ${name}: ${count(found.volumes, 'volume')}, ${found.appeared} new, ${found.missing} missing, ${bytes(found.freeBytes)} free`,
          ...found.first.appeared.map((volume) => `New volume: ${volume}`),
          ...found.first.missing.map((volume) => `Missing volume: ${volume}`),
          ...found.unanswered.map((node) => `Node ${node} was not scanned because it did not report on this pool.`),
        ];
        show(session, found, () => lines.map((line) => `${oneLine(line)}\n`).join(''));
      }),
    );

const deleteCommand: AddCommand = (run) =>
  verb(
    'delete',
    'Delete an unused storage pool from the cluster. The directory and its files are not deleted. Requires the admin role.',
    ['quorate pool delete fast --yes'],
  )
    .argument(...NAME)
    .option(...YES)
    .action(
      run(async (session, { yes }: { readonly yes?: boolean }, [name = '']) => {
        checkInput(NamedPoolSchema, { name }, 'pool delete');
        const client = await session.connect();
        if (!yes)
          await confirm(session, {
            word: name,
            doing: `deleting storage pool ${name}`,
            act: 'delete this storage pool from the cluster',
            done: 'deleted',
          });
        show(
          session,
          await client.ask(NamedPoolSchema, (api, at) => api.pools.delete.mutate({ name, confirm: name }, at)),
          () => `Deleted storage pool ${name}.\n`,
        );
      }),
    );

/** `quorate pool …`. */
export const poolCommand = noun('pool', 'Manage storage pools, the directories that store VM disks.', [
  listCommand,
  showCommand,
  createCommand,
  editCommand,
  scanCommand,
  deleteCommand,
]);
