// Implements `quorate pool`, which manages storage pools (the directories and Ceph pools that store VM disks).

import { readFile } from 'node:fs/promises';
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
import { formatFileSystem } from '@quorate/core/compute/pool-file-system';
import { getPoolCapabilities, POOL_TYPES, type PoolType } from '@quorate/core/compute/pool-types';
import { AppError } from '@quorate/core/errors/app-error';
import { withoutTrailingSlashes } from '@quorate/core/text/strings';
import { type Command, Option } from 'commander';
import type { Session } from '../session';
import { count, formatBytes, formatTimeAgo } from '../view/format';
import { formatSelected, getLabelLines, LABELS_COLUMN } from '../view/labels';
import { formatKeyValues, formatTable, sanitizeLine } from '../view/table';
import { type CommandFactory, defineCommand, defineCommandGroup, printResult, validateInput } from './command';
import { defineDeleteCommand, defineListCommand, defineShowCommand } from './declared-commands';
import { defineLabelCommand, SELECTOR_OPTION } from './labels';
import { followTask } from './vm-task';

type PoolNode = Pool['nodes'][number];
type CephOptions = { readonly monitor?: string[]; readonly cephUser?: string; readonly cephKeyFile?: string };
type SetOptions = CephOptions & { readonly node?: string[] };
type CreateOptions = CephOptions & {
  readonly node: string[];
  readonly type: Pool['type'];
  readonly path?: string;
  readonly cephPool?: string;
  readonly shared?: boolean;
};

const NAME_ARGUMENT = ['<pool>', 'name of the storage pool'] as const;

const OWNER_KINDS = { vm: 'VM', image: 'image' } as const;

const collect = (value: string, before: string[] | undefined): string[] => [...(before ?? []), value];
const NODE_OPTION = ['--node <node>', 'node that uses the pool; repeat the option for each node', collect] as const;

const withCephOptions = (command: Command): Command =>
  command
    .option('--monitor <address>', 'Ceph monitor as HOST or HOST:PORT; repeat the option for each monitor', collect)
    .option('--ceph-user <name>', 'Ceph user, such as client.quorate')
    .option('--ceph-key-file <file>', `file with the Ceph user's key or keyring, or "-" for standard input`);

const readCephKey = async ({ terminal }: Session, file: string): Promise<string> => {
  // The message does not name the file, because the user may have passed the key itself.
  const text = await (file === '-' ? terminal.readInput() : readFile(file, 'utf8')).catch(({ code }) => {
    throw new AppError('INVALID_INPUT', { message: `cannot read the file in --ceph-key-file (${code})` });
  });
  return /^[ \t]*key *= *(\S+)/m.exec(text)?.[1] ?? text.trim();
};

/** Returns the Ceph settings in the options, or undefined if there are none. */
const readCephOptions = async (session: Session, { monitor, cephUser, cephKeyFile }: CephOptions) =>
  (monitor ?? cephUser ?? cephKeyFile) === undefined
    ? undefined
    : {
        monitors: monitor?.flatMap((list) => list.split(',')),
        user: cephUser?.replace(/^client\./, ''),
        secret: cephKeyFile && (await readCephKey(session, cephKeyFile)),
      };

/** How `pool create` reads the path of each type. `getPath` returns undefined if the options do not fit the type. */
const PATH_OPTIONS: Record<PoolType, { getPath: (options: CreateOptions) => string | undefined; usage: string }> = {
  dir: {
    getPath: ({ path, cephPool, monitor, cephUser, cephKeyFile }) =>
      path === undefined || [cephPool, monitor, cephUser, cephKeyFile].some(Boolean)
        ? undefined
        : withoutTrailingSlashes(path),
    usage: 'a directory pool requires --path, and the Ceph options require --type rbd',
  },
  rbd: {
    getPath: ({ path, cephPool, monitor, cephUser, cephKeyFile }) =>
      path === undefined && [cephPool, monitor, cephUser, cephKeyFile].every(Boolean) ? cephPool : undefined,
    usage: 'an RBD pool requires --ceph-pool, --monitor, --ceph-user and --ceph-key-file, and has no --path',
  },
};

/** Returns the directory or the Ceph pool. Throws `INVALID_INPUT` unless the options are those of the pool's type. */
const requirePoolPath = (options: CreateOptions): string => {
  const { getPath, usage } = PATH_OPTIONS[options.type];
  const path = getPath(options);
  if (path !== undefined) return path;
  throw new AppError('INVALID_INPUT', { message: usage, hint: 'Run "quorate pool create --help" for examples.' });
};

const formatPath = (pool: Pool): string =>
  getPoolCapabilities(pool).storesFiles ? (pool.path ?? '-') : `${pool.type}:${pool.path}`;

const formatSize = (amount: number | null): string => (amount === null ? '-' : formatBytes(amount));

const describeSharing = ({ isShared, supportsLocks }: Pool): string => {
  if (!isShared) return 'no (each node has a separate directory)';
  if (supportsLocks === null) return 'yes (file locking was not tested because the pool has only one node)';
  return supportsLocks
    ? 'yes (file locking works across nodes)'
    : 'yes (file locking does NOT work across nodes, so QEMU cannot prevent two nodes from writing to the same disk)';
};

const formatNodeState = ({ problem, state }: PoolNode): string => sanitizeLine(problem ?? state);

const formatMount = ({ fileSystem }: PoolNode): string =>
  fileSystem === undefined ? '' : ` (${sanitizeLine(formatFileSystem(fileSystem))})`;

const formatLastScan = ({ lastScan }: Pool, { terminal }: Session): string =>
  lastScan === null
    ? 'never'
    : `${formatTimeAgo(lastScan.at, terminal.now())} (${count(lastScan.appeared, 'new volume')}, ${lastScan.missing} missing)`;

const formatPools = (pools: readonly Pool[], session: Session): string => {
  const rows = pools.flatMap((pool) => pool.nodes.map((poolNode) => ({ pool, poolNode })));
  if (rows.length === 0)
    return 'No storage pools found, because the cluster has no nodes. To add a node, run "quorate node token create".\n';
  const formatShared = ({ isShared, supportsLocks }: Pool): string =>
    isShared ? `yes${supportsLocks === false ? ', no file locking' : ''}` : 'no';
  return formatTable<(typeof rows)[number]>(
    [
      { title: 'NAME', cell: ({ pool }) => pool.name },
      { title: 'NODE', cell: ({ poolNode }) => poolNode.node },
      { title: 'PATH', cell: ({ pool }) => formatPath(pool), extra: 1 },
      { title: 'SHARED', cell: ({ pool }) => formatShared(pool) },
      { title: 'FREE', cell: ({ poolNode }) => formatSize(poolNode.freeBytes), align: 'right' },
      { title: 'VOLUMES', cell: ({ poolNode }) => String(poolNode.volumes ?? '-'), align: 'right' },
      { title: 'LAST SCAN', cell: ({ pool }) => formatLastScan(pool, session), extra: 2 },
      { title: 'CAPACITY', cell: ({ poolNode }) => formatSize(poolNode.totalBytes), align: 'right', isWideOnly: true },
      { title: 'VMS', cell: ({ pool }) => pool.vms.join(',') || '-', isWideOnly: true },
      { ...LABELS_COLUMN, cell: ({ pool }) => LABELS_COLUMN.cell(pool) },
      { title: 'STATE', cell: ({ poolNode }) => formatNodeState(poolNode) },
    ],
    rows,
    session.terminal,
  );
};

const getLocationLines = (pool: Pool): (readonly [string, string])[] =>
  pool.ceph === undefined
    ? [
        ['Directory', pool.path ?? "inside each node's data directory"],
        ['Shared', describeSharing(pool)],
      ]
    : [
        ['Ceph pool', `${pool.path}`],
        ['Ceph cluster', pool.ceph.fsid],
        ['Monitors', pool.ceph.monitors.join(', ')],
        ['Ceph user', `client.${pool.ceph.user}`],
      ];

const formatPool = (pool: Pool, session: Session): string =>
  formatKeyValues([
    ['Name', pool.name],
    ...getLabelLines(pool),
    ...getLocationLines(pool),
    ...pool.nodes.map(
      (poolNode) =>
        [
          `Node ${poolNode.node}`,
          poolNode.state === 'ready'
            ? `${formatSize(poolNode.freeBytes)} of ${formatSize(poolNode.totalBytes)} free${formatMount(poolNode)}`
            : formatNodeState(poolNode),
        ] as const,
    ),
    ['Last scan', formatLastScan(pool, session)],
  ]);

const formatVolumes = ({ volumes, isComplete }: GetPoolOutput, { terminal }: Session): string => {
  const rows = formatTable<PoolVolume>(
    [
      { title: 'VOLUME', cell: ({ name }) => sanitizeLine(name) },
      { title: 'NODE', cell: ({ node }) => node ?? 'all' },
      { title: 'STATE', cell: ({ state }) => (state === 'appeared' ? 'new' : state) },
      { title: 'OWNER', cell: ({ owner }) => (owner === null ? '-' : `${OWNER_KINDS[owner.kind]} ${owner.name}`) },
      { title: 'USED', cell: ({ sizeBytes }) => formatSize(sizeBytes), align: 'right' },
      { title: 'VIRTUAL SIZE', cell: ({ virtualBytes }) => formatSize(virtualBytes), align: 'right', extra: 1 },
    ],
    volumes,
    terminal,
  );
  return `\n${volumes.length === 0 ? 'No volumes.\n' : rows}${isComplete ? '' : 'This list is incomplete because a node did not respond or has too many volumes to list.\n'}`;
};

const listCommand = defineListCommand({
  description: 'List storage pools with their free space and number of volumes on each node.',
  examples: ['quorate pool list'],
  options: [SELECTOR_OPTION],
  output: ListPoolsOutputSchema,
  call: (api, { selector }, callOptions) => api.pools.list.query({ selector }, callOptions),
  format: ({ pools }, session, { selector }) => formatSelected(formatPools(pools, session), pools.length, selector),
});

const showCommand = defineShowCommand({
  description: 'Show a storage pool, its volumes and their owners.',
  examples: ['quorate pool show local'],
  argument: NAME_ARGUMENT,
  nameSchema: NamedPoolSchema,
  output: GetPoolOutputSchema,
  call: (api, { name }, callOptions) => api.pools.get.query({ name }, callOptions),
  format: (result, session) => formatPool(result.pool, session) + formatVolumes(result, session),
});

const createCommand: CommandFactory = (run) =>
  withCephOptions(
    defineCommand(
      'create',
      'Create a storage pool from an existing directory or Ceph pool. Quorate tests the pool on each node. For a directory, it also tests whether the nodes share it and whether file locking works. Requires the admin role.',
      [
        'quorate pool create fast --node n1 --path /srv/fast',
        'quorate pool create nas --node n1 --node n2 --path /mnt/nas --shared',
        'quorate pool create ceph --type rbd --node n1 --node n2 --ceph-pool vms --monitor 10.0.0.5 --ceph-user quorate --ceph-key-file quorate.key',
      ],
    ),
  )
    .argument('<name>', 'name of the new storage pool')
    .option('--ceph-pool <pool>', 'Ceph pool that stores the images, or POOL/NAMESPACE')
    .addOption(new Option('--type <type>', 'a directory, or Ceph RBD').choices(Object.keys(POOL_TYPES)).default('dir'))
    .requiredOption(...NODE_OPTION)
    .option('--path <directory>', 'absolute path of the directory, which must already exist on each node')
    .option(
      '--shared',
      'mark the pool as shared; its directory must be on storage that all of its nodes mount, such as NFS',
    )
    .action(
      run(async (session, options: CreateOptions, [name = '']) => {
        const { type, node: nodes, shared = false } = options;
        const path = requirePoolPath(options);
        const { monitors = [], user = '', secret = '' } = (await readCephOptions(session, options)) ?? {};
        const settings = POOL_TYPES[type].settingsField === 'ceph' && { ceph: { monitors, user, secret } };
        const input = validateInput(
          CreatePoolInputSchema,
          { name, nodes, type, path, shared, ...settings },
          'pool create',
        );
        const pool = await (await session.connect()).request(PoolSchema, (api, callOptions) =>
          api.pools.create.mutate(input, callOptions),
        );
        printResult(session, pool, () => formatPool(pool, session));
      }),
    );

const setCommand: CommandFactory = (run) =>
  withCephOptions(
    defineCommand(
      'set',
      'Replace the list of nodes in a storage pool, or change its Ceph monitors, user or key. Quorate tests the pool again. Requires the admin role.',
      [
        'quorate pool set nas --node n1 --node n2 --node n3',
        'quorate pool set ceph --ceph-user quorate2 --ceph-key-file new.key',
      ],
    ),
  )
    .argument(...NAME_ARGUMENT)
    .option(...NODE_OPTION)
    .action(
      run(async (session, { node: nodes, ...options }: SetOptions, [name = '']) => {
        const ceph = await readCephOptions(session, options);
        const input = validateInput(EditPoolInputSchema, { name, nodes, ceph }, 'pool set');
        const pool = await (await session.connect()).request(PoolSchema, (api, callOptions) =>
          api.pools.edit.mutate(input, callOptions),
        );
        printResult(session, pool, () => formatPool(pool, session));
      }),
    );

const scanCommand: CommandFactory = (run) =>
  defineCommand('scan', 'Start a job that scans a storage pool for new and missing volumes.', [
    'quorate pool scan fast --wait',
  ])
    .argument(...NAME_ARGUMENT)
    .option('--wait', 'wait for the scan to finish and print the result')
    .action(
      run(async (session, { wait }: { readonly wait?: boolean }, [name = '']) => {
        validateInput(NamedPoolSchema, { name }, 'pool scan');
        const client = await session.connect();
        const task = await client.request(PoolTaskSchema, (api, callOptions) =>
          api.pools.scan.mutate({ name }, callOptions),
        );
        if (!wait) return printResult(session, task, () => `${task.jobId}\n`);
        const result = PoolScanResultSchema.parse((await followTask(session, client, task.jobId)).result);
        const lines = [
          `Storage pool ${name}: ${count(result.volumes, 'volume')}, ${result.appeared} new, ${result.missing} missing, ${formatBytes(result.freeBytes)} free`,
          ...result.first.appeared.map((volume) => `New volume: ${volume}`),
          ...result.first.missing.map((volume) => `Missing volume: ${volume}`),
          ...result.unanswered.map((node) => `Node ${node} was not scanned because it did not report on this pool.`),
        ];
        printResult(session, result, () => lines.map((line) => `${sanitizeLine(line)}\n`).join(''));
      }),
    );

const deleteCommand = defineDeleteCommand({
  description:
    'Delete an unused storage pool from the cluster. The data in its directory or Ceph pool is not deleted. Requires the admin role.',
  examples: ['quorate pool delete fast --yes'],
  argument: NAME_ARGUMENT,
  nameSchema: NamedPoolSchema,
  confirmation: ({ name }) => ({
    operation: `deleting storage pool ${name}`,
    action: 'delete this storage pool from the cluster',
  }),
  output: NamedPoolSchema,
  call: (api, { name }, callOptions) => api.pools.delete.mutate({ name, confirm: name }, callOptions),
  format: (_response, _session, { name }) => `Deleted storage pool ${name}.\n`,
});

/** The `quorate pool` command group. */
export const poolCommand = defineCommandGroup(
  'pool',
  'Manage storage pools, the directories and Ceph pools that store VM disks.',
  [listCommand, showCommand, createCommand, setCommand, defineLabelCommand('pool', 'nas'), scanCommand, deleteCommand],
);
