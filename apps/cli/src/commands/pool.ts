// Implements `quorate storage`, which manages storage pools (the directories and Ceph pools that store VM disks).

import { HistoryOutputSchema } from '@quorate/core/api/history';
import {
  type Pool,
  PoolScanResultSchema,
  PoolTaskSchema,
  type PoolUsage,
  type PoolVolumes,
  PoolVolumesSchema,
  poolKind,
} from '@quorate/core/api/pools';
import { listPoolItems, type PoolItem, sortFullestFirst, USAGE_PARTS } from '@quorate/core/descriptions/pool-usage';
import { AppError } from '@quorate/core/errors/app-error';
import { describeForecast, FORECAST_RANGE, forecastFull } from '@quorate/core/history/forecast';
import { formatDiskIo, formatFileSystem } from '@quorate/core/nodes/pool-file-system';
import { FENCING_TEXTS } from '@quorate/core/storage/fencing';
import { getPoolCapabilities, POOL_TYPES, type PoolType } from '@quorate/core/storage/pool-types';
import { formatBytes } from '@quorate/core/text/format';
import { withoutTrailingSlashes } from '@quorate/core/text/strings';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import { readUserText } from '@quorate/kit/user-file';
import { type Command, Option } from 'commander';
import type { Session } from '../session';
import type { CommandFactory } from '../usage/command-factory';
import { withForms } from '../usage/forms';
import { count, formatTimeAgo } from '../view/format';
import { getLabelLines, LABELS_COLUMN } from '../view/labels';
import { formatKeyValues, formatTable } from '../view/table';
import { defineCommand, printResult, validateInput } from './command';
import { defineQueryCommand } from './declared-commands';
import { poolHistoryCommand } from './history';
import { mountNfsCommand, unmountNfsCommand } from './host-disk';
import { withLabelOptions } from './labels';
import { defineResourceCommand } from './resource-commands';
import { createResource, updateResource } from './resource-requests';
import { replicatedStorageCommands } from './storage';
import { followTask } from './vm-task';

type PoolNode = Pool['status']['nodes'][number];
type CephOptions = { readonly monitor?: string[]; readonly cephUser?: string; readonly cephKeyFile?: string };
type SetOptions = CephOptions & { readonly node?: string[]; readonly default?: boolean };
type CreateOptions = CephOptions & {
  readonly node: string[];
  readonly type: PoolType;
  readonly path?: string;
  readonly cephPool?: string;
  readonly shared?: boolean;
  readonly default?: boolean;
};

const NAME_ARGUMENT = ['<pool>', 'name of the storage pool'] as const;

const OWNER_KINDS = { vm: 'VM', image: 'image' } as const;

const collect = (value: string, before: string[] | undefined): string[] => [...(before ?? []), value];
const NODE_OPTION = ['--node <node>', 'host that uses the pool; repeat the option for each host', collect] as const;
const DEFAULT_OPTION = [
  '--default',
  'use the pool for new VMs that name no pool; if the pool is shared, those VMs also default to high availability',
] as const;

const withCephOptions = (command: Command): Command =>
  command
    .option('--monitor <address>', 'Ceph monitor as HOST or HOST:PORT; repeat the option for each monitor', collect)
    .option('--ceph-user <name>', 'Ceph user, such as client.quorate')
    .option('--ceph-key-file <file>', `file with the Ceph user's key or keyring, or "-" for standard input`);

const readCephKey = async ({ terminal }: Session, file: string): Promise<string> => {
  // The message does not name the file, because the user may have passed the key itself.
  const text = await (file === '-'
    ? terminal.readInput()
    : readUserText(file, { source: 'the file in --ceph-key-file' }));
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

/** How `storage create` reads the path of each type. `getPath` returns undefined if the options do not fit the type. */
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
  throw new AppError('INVALID_INPUT', { message: usage, hint: 'Run "quorate storage create --help" for examples.' });
};

const formatPath = ({ spec: { type, path = '-' } }: Pool): string =>
  getPoolCapabilities({ type }).storesFiles ? path : `${type}:${path}`;

const formatSize = (amount: number | null): string => (amount === null ? '-' : formatBytes(amount));

const describeSharing = ({ spec, status: { supportsLocks } }: Pool): string => {
  if (!spec.shared) return 'no (each host has a separate directory)';
  if (supportsLocks === null) return 'yes (file locking was not tested because the pool has only one host)';
  return supportsLocks ? 'yes (file locking works across hosts)' : 'yes (file locking does not work across hosts)';
};

const formatNodeState = ({ problem, state }: PoolNode): string => sanitizeLine(problem ?? state);

const formatMount = ({ fileSystem }: PoolNode): string =>
  fileSystem === undefined ? '' : ` (${sanitizeLine(formatFileSystem(fileSystem))})`;

const formatLastScan = ({ status: { lastScan } }: Pool, { terminal }: Session): string =>
  lastScan === null
    ? 'never'
    : `${formatTimeAgo(lastScan.at, terminal.now())} (${count(lastScan.discovered, 'new volume')}, ${lastScan.missing} missing)`;

const formatPools = (pools: readonly Pool[], session: Session): string => {
  const rows = pools.flatMap((pool) => pool.status.nodes.map((poolNode) => ({ pool, poolNode })));
  if (rows.length === 0)
    return 'No storage pools found, because no host runs VMs. To add a host, run "quorate host add --vms-only".\n';
  const formatShared = ({ spec, status: { fencing } }: Pool): string =>
    spec.shared ? `yes${fencing === 'confirmation' ? ', failover needs confirmation' : ''}` : 'no';
  const defaultColumn = {
    title: 'DEFAULT',
    cell: ({ pool }: { readonly pool: Pool }) => (pool.spec.default ? 'yes' : 'no'),
  };
  return formatTable<(typeof rows)[number]>(
    [
      { title: 'NAME', cell: ({ pool }) => pool.metadata.fullName },
      { title: 'HOST', cell: ({ poolNode }) => poolNode.node },
      { title: 'PATH', cell: ({ pool }) => formatPath(pool), extra: 1 },
      { title: 'SHARED', cell: ({ pool }) => formatShared(pool) },
      ...(pools.some(({ spec }) => spec.default) ? [defaultColumn] : []),
      { title: 'FREE', cell: ({ poolNode }) => formatSize(poolNode.freeBytes), align: 'right' },
      { title: 'VOLUMES', cell: ({ poolNode }) => String(poolNode.volumes ?? '-'), align: 'right' },
      { title: 'LAST SCAN', cell: ({ pool }) => formatLastScan(pool, session), extra: 2 },
      { title: 'CAPACITY', cell: ({ poolNode }) => formatSize(poolNode.totalBytes), align: 'right', isWideOnly: true },
      { title: 'VMS', cell: ({ pool }) => pool.status.vms.join(',') || '-', isWideOnly: true },
      { ...LABELS_COLUMN, cell: ({ pool }) => LABELS_COLUMN.cell(pool) },
      { title: 'STATE', cell: ({ poolNode }) => formatNodeState(poolNode) },
    ],
    rows,
    session.terminal,
  );
};

const getLocationLines = (pool: Pool): (readonly [string, string | null])[] =>
  pool.spec.ceph === undefined
    ? [
        ['Directory', pool.spec.path ?? "inside each host's data directory"],
        ['Shared', describeSharing(pool)],
        ['Failover', pool.status.fencing ? FENCING_TEXTS[pool.status.fencing] : null],
      ]
    : [
        ['Ceph pool', pool.spec.path ?? null],
        ['Ceph cluster', pool.status.cephFsid ?? null],
        ['Monitors', pool.spec.ceph.monitors.join(', ')],
        ['Ceph user', `client.${pool.spec.ceph.user}`],
      ];

const formatPool = (pool: Pool, session: Session): string =>
  formatKeyValues([
    ['Name', pool.metadata.fullName],
    ...getLabelLines(pool),
    ...getLocationLines(pool),
    ['Default', pool.spec.default ? 'yes (new VMs use this pool unless they name another)' : null],
    ...pool.status.nodes.map(
      (poolNode) =>
        [
          `Host ${poolNode.node}`,
          poolNode.state === 'ready'
            ? `${formatSize(poolNode.freeBytes)} of ${formatSize(poolNode.totalBytes)} free${formatMount(poolNode)}`
            : formatNodeState(poolNode),
        ] as const,
    ),
    ...pool.status.nodes.map(
      ({ node, diskIo }) => [`Disk I/O on ${node}`, diskIo ? sanitizeLine(formatDiskIo(diskIo)) : null] as const,
    ),
    ['Last scan', formatLastScan(pool, session)],
  ]);

const formatVolumes = ({ volumes, repositories, isComplete }: PoolVolumes, { terminal }: Session): string => {
  const describeOwner = (item: PoolItem): string => {
    if (item.kind === 'repository') return `backups of project ${item.project}`;
    return item.owner === null ? '-' : `${OWNER_KINDS[item.owner.kind]} ${item.owner.name}`;
  };
  const formatSnapshots = (item: PoolItem): string => {
    if (item.kind === 'repository' || item.owner?.kind !== 'vm' || item.snapshotBytes === undefined) return '-';
    return item.snapshotBytes === null ? 'unknown' : formatBytes(item.snapshotBytes);
  };
  const items = listPoolItems({ volumes, repositories });
  const rows = formatTable<PoolItem>(
    [
      { title: 'VOLUME', cell: (item) => (item.kind === 'volume' ? sanitizeLine(item.name) : `repository ${item.id}`) },
      { title: 'HOST', cell: ({ node }) => node ?? 'all' },
      { title: 'STATE', cell: (item) => (item.kind === 'volume' ? item.state : '-') },
      { title: 'OWNER', cell: describeOwner },
      { title: 'USED', cell: ({ sizeBytes }) => formatSize(sizeBytes), align: 'right' },
      { title: 'IN SNAPSHOTS', cell: formatSnapshots, align: 'right', extra: 1 },
      {
        title: 'VIRTUAL SIZE',
        cell: (item) => formatSize(item.kind === 'volume' ? item.virtualBytes : null),
        align: 'right',
        extra: 2,
      },
    ],
    items,
    terminal,
  );
  return `${items.length === 0 ? 'No volumes.\n' : rows}${isComplete ? '' : 'This list is incomplete because a host did not respond or has too many volumes to list.\n'}`;
};

const formatUsage = (usage: readonly PoolUsage[], { terminal }: Session): string =>
  formatTable<PoolUsage>(
    [
      { title: 'HOST', cell: ({ node }) => node ?? 'all' },
      ...USAGE_PARTS.map(({ key, label }) => ({
        title: label.toUpperCase(),
        cell: ({ space }: PoolUsage) => (space === null ? 'unknown' : formatBytes(space[key])),
        align: 'right' as const,
      })),
    ],
    usage,
    terminal,
  );

/** Each forecast requires a request, so only this many of the fullest nodes get one. */
const MAX_FORECASTS = 10;

/** Returns the split of the pool's space, when it will be full, and its volumes. */
const readUsageText = async (session: Session, { name }: { readonly name: string }): Promise<string> => {
  const client = await session.connect();
  const content = await client.request(PoolVolumesSchema, (api, callOptions) =>
    api.pools.volumes.query({ name }, callOptions),
  );
  const usage = sortFullestFirst(content.usage);
  const forecasts: [string, string][] = [];
  for (const { node, space } of usage) {
    if (space === null || forecasts.length === MAX_FORECASTS) continue;
    const history = await client.request(HistoryOutputSchema, (api, callOptions) =>
      api.history.pool.query({ name, node: node ?? undefined, ...FORECAST_RANGE }, callOptions),
    );
    const label = node === null ? 'Forecast' : `Forecast for ${node}`;
    forecasts.push([label, describeForecast(forecastFull(history, space.freeBytes))]);
  }
  const usageText = usage.length === 0 ? '' : `\n${formatUsage(usage, session)}`;
  const forecastText = forecasts.length === 0 ? '' : `\n${formatKeyValues(forecasts)}`;
  return `${usageText}${forecastText}\n${formatVolumes(content, session)}`;
};

const volumesCommand = defineQueryCommand('--volumes')({
  description: 'List the volumes and backup repositories in a storage pool, largest first.',
  examples: [
    'quorate storage show --volumes local',
    "quorate storage show --volumes local -o json | jq -r '.volumes[].name'",
  ],
  argument: NAME_ARGUMENT,
  nameSchema: poolKind.namedSchema,
  output: PoolVolumesSchema,
  call: (api, { name }, callOptions) => api.pools.volumes.query({ name }, callOptions),
  format: formatVolumes,
});

const createCommand: CommandFactory = (run) =>
  withCephOptions(
    defineCommand(
      'create',
      'Create a storage pool from an existing directory or Ceph pool. Quorate tests the pool on each host. For a directory, it also tests whether the hosts share it and whether file locking works. Requires the admin role.',
      [
        'quorate storage create fast --node n1 --path /srv/fast',
        'quorate storage create nas --node n1 --node n2 --path /mnt/nas --shared',
        'quorate storage create ceph --type rbd --node n1 --node n2 --ceph-pool vms --monitor 10.0.0.5 --ceph-user quorate --ceph-key-file quorate.key',
      ],
    ),
  )
    .argument('<name>', 'name of the new storage pool')
    .option('--ceph-pool <pool>', 'Ceph pool that stores the images, or POOL/NAMESPACE')
    .addOption(new Option('--type <type>', 'a directory, or Ceph RBD').choices(Object.keys(POOL_TYPES)).default('dir'))
    .requiredOption(...NODE_OPTION)
    .option('--path <directory>', 'absolute path of the directory, which must already exist on each host')
    .option(
      '--shared',
      'mark the pool as shared; its directory must be on storage that all of its hosts mount, such as NFS',
    )
    .option(...DEFAULT_OPTION)
    .action(
      run(async (session, options: CreateOptions, [name = '']) => {
        const { type, node: nodes, shared = false } = options;
        const path = requirePoolPath(options);
        const { monitors = [], user = '', secret = '' } = (await readCephOptions(session, options)) ?? {};
        const settings = POOL_TYPES[type].settingsField === 'ceph' && { ceph: { monitors, user, secret } };
        const spec = { nodes, type, path, shared, default: options.default, ...settings };
        const pool = await createResource(session, poolKind, { metadata: { name }, spec });
        printResult(session, pool, () => formatPool(pool, session));
      }),
    );

const setCommand: CommandFactory = (run) =>
  withCephOptions(
    defineCommand(
      'set',
      'Replace the list of hosts in a storage pool, or change its Ceph monitors, user or key. Quorate tests the pool again. You can also make the pool the default for new VMs. Requires the admin role.',
      [
        'quorate storage set nas --node n1 --node n2 --node n3',
        'quorate storage set nas --default',
        'quorate storage set ceph --ceph-user quorate2 --ceph-key-file new.key',
      ],
    ),
  )
    .argument(...NAME_ARGUMENT)
    .option(...NODE_OPTION)
    .option(...DEFAULT_OPTION)
    .option('--no-default', 'stop using the pool for new VMs that name no pool')
    .action(
      run(async (session, { node: nodes, ...options }: SetOptions, [name = '']) => {
        const ceph = await readCephOptions(session, options);
        const pool = await updateResource(session, poolKind, { name, spec: { nodes, ceph, default: options.default } });
        printResult(session, pool, () => formatPool(pool, session));
      }),
    );

const scanCommand: CommandFactory = (run) =>
  defineCommand('scan', 'Start a job that scans a storage pool for new and missing volumes.', [
    'quorate storage scan fast --wait',
  ])
    .argument(...NAME_ARGUMENT)
    .option('--wait', 'wait for the scan to finish and print the result')
    .action(
      run(async (session, { wait }: { readonly wait?: boolean }, [name = '']) => {
        validateInput(poolKind.namedSchema, { name }, 'storage scan');
        const client = await session.connect();
        const task = await client.request(PoolTaskSchema, (api, callOptions) =>
          api.pools.scan.mutate({ name }, callOptions),
        );
        if (!wait) return printResult(session, task, () => `${task.jobId}\n`);
        const result = PoolScanResultSchema.parse((await followTask(session, client, task.jobId)).result);
        const lines = [
          `Storage pool ${name}: ${count(result.volumes, 'volume')}, ${result.discovered} new, ${result.missing} missing, ${formatBytes(result.freeBytes)} free`,
          ...result.first.discovered.map((volume) => `New volume: ${volume}`),
          ...result.first.missing.map((volume) => `Missing volume: ${volume}`),
          ...result.skippedNodes.map((node) => `Host ${node} was not scanned because it did not report on this pool.`),
        ];
        printResult(session, result, () => lines.map((line) => `${sanitizeLine(line)}\n`).join(''));
      }),
    );

export const storageCommand = defineResourceCommand(poolKind, {
  description:
    'Manage storage pools and replicated storage. A pool is a directory or a Ceph pool that stores VM disks.',
  requiresAdmin: true,
  formatList: formatPools,
  formatDetails: formatPool,
  list: { description: 'List storage pools with their free space and number of volumes on each host.' },
  show: {
    description:
      'Show a storage pool, what fills it, and when it will be full. For its contents as JSON or YAML, use "quorate storage show --volumes".',
    examples: ['quorate storage show local'],
    readMoreText: readUsageText,
  },
  delete: {
    description:
      'Delete an unused storage pool from the cluster. The data in its directory or Ceph pool is not deleted. Requires the admin role.',
    confirmation: ({ name }) => ({
      operation: `deleting storage pool ${name}`,
      action: 'delete this storage pool from the cluster',
    }),
    call: (api, { name }, callOptions) => api.pools.delete.mutate({ name, confirm: name }, callOptions),
  },
  subcommands: (derived) => [
    derived.list,
    withForms(derived.show, [volumesCommand, poolHistoryCommand]),
    withForms(createCommand, [mountNfsCommand]),
    withLabelOptions(poolKind, setCommand),
    scanCommand,
    withForms(derived.delete, [unmountNfsCommand]),
    ...replicatedStorageCommands,
  ],
});
