// Implements `quorate node`, which manages the hosts that run VMs.

import { type Node, nodeKind, RemoveNodeOutputSchema, SetNodeTrustInputSchema } from '@quorate/core/api/nodes';
import { describeLinkFault, describeNodeDiskIo, getUsableMemoryBytes } from '@quorate/core/nodes/node';
import { REVOKE_EXPORT_NOTICE } from '@quorate/core/text/pool-access';
import type { Session } from '../session';
import { count, formatBytes, formatTimestamp } from '../view/format';
import { getLabelLines, LABELS_COLUMN, NAME_COLUMN } from '../view/labels';
import { formatKeyValues, formatTable } from '../view/table';
import {
  type CommandFactory,
  defineCommand,
  defineCommandGroup,
  parseWholeNumber,
  printResult,
  validateInput,
} from './command';
import { defineDeleteCommand } from './declared-commands';
import { nodeHistoryCommand, nodeTopCommand } from './history';
import { createJoinToken } from './join-token';
import { nodeDrainCommand } from './node-drain';
import { searchOption } from './paging';
import { defineResourceCommand } from './resource-commands';
import { printWarnings } from './vm-task';

const NAME_ARGUMENT = ['<node>', 'name of the node'] as const;

const formatState = ({ status: { state, isAlive, isCordoned } }: Node): string => {
  if (state === 'not-ready') return isCordoned ? 'not ready, cordoned' : 'not ready';
  return state === 'maintenance' && !isAlive ? 'maintenance, offline' : state;
};
const formatQemu = ({ status: { accel, kvmFailure, qemuVersion } }: Node): string => {
  if (qemuVersion === null) return 'not installed';
  if (accel !== 'kvm') return `${qemuVersion}, emulated`;
  return `${qemuVersion}, ${kvmFailure ? 'KVM failed' : 'KVM'}`;
};
const formatFreeBytes = (free: number | null): string => (free === null ? 'unknown' : formatBytes(free));

const formatNodes = (nodes: readonly Node[], { terminal }: Session): string => {
  if (nodes.length === 0)
    return 'No nodes found. To run VMs on a replica, run "sudo quorated node enable" on its host. To add another host, run "quorate node token create".\n';
  return formatTable<Node>(
    [
      NAME_COLUMN,
      { title: 'STATE', cell: formatState },
      { title: 'VMS', cell: ({ status: { used } }) => String(used.vms), align: 'right' },
      { title: 'CPUS', cell: ({ status: { used, cpus } }) => `${used.cpus} of ${cpus}`, align: 'right' },
      {
        title: 'MEMORY',
        cell: ({ status }) => `${formatBytes(status.used.memoryBytes)} of ${formatBytes(getUsableMemoryBytes(status))}`,
        align: 'right',
      },
      {
        title: 'FREE DISK',
        cell: ({ status: { freeDiskBytes } }) => formatFreeBytes(freeDiskBytes),
        align: 'right',
        extra: 1,
      },
      { title: 'QEMU', cell: formatQemu },
      { title: 'VERSION', cell: ({ status: { quorateVersion } }) => quorateVersion, extra: 2 },
      { title: 'REPLICA', cell: ({ status: { isReplica } }) => (isReplica ? 'yes' : 'no'), isWideOnly: true },
      { title: 'ARCH', cell: ({ status: { arch } }) => arch, isWideOnly: true },
      { title: 'POOLS', cell: ({ status: { pools } }) => pools.join(',') || '-', isWideOnly: true },
      { title: 'NETWORKS', cell: ({ status: { networks } }) => networks.join(',') || '-', isWideOnly: true },
      { title: 'NETWORK MODE', cell: ({ status: { network } }) => network?.mode ?? '-', isWideOnly: true },
      LABELS_COLUMN,
    ],
    nodes,
    terminal,
  );
};

const formatNode = (node: Node, nowMs: number): string => {
  const { status } = node;
  return formatKeyValues([
    ['Name', `${node.metadata.fullName}${status.isReplica ? ' (also a replica)' : ''}`],
    ...getLabelLines(node),
    ['State', formatState(node)],
    ['Trusted', status.isReplica || status.isTrusted ? 'yes' : 'no'],
    [status.isAlive ? 'Online since' : 'Offline since', formatTimestamp(status.since, nowMs)],
    [
      'VMs',
      `${status.used.vms} (${count(status.used.cpus, 'vCPU')} and ${formatBytes(status.used.memoryBytes)} of memory allocated)`,
    ],
    ['Unmanaged VMs', status.unmanagedVms ? `${status.unmanagedVms} (run "quorate vm unmanaged list")` : null],
    ['CPUs', `${status.cpus} (${status.arch})`],
    ['Memory', formatBytes(status.memoryBytes)],
    ['Reserved for Ceph', status.storageMemoryBytes ? formatBytes(status.storageMemoryBytes) : null],
    ['Free memory', formatFreeBytes(status.freeMemoryBytes)],
    ['Free disk', formatFreeBytes(status.freeDiskBytes)],
    [
      'QEMU',
      status.qemuVersion === null ? 'not installed (run "sudo quorated node enable" on the host)' : formatQemu(node),
    ],
    ['KVM problem', status.kvmFailure ?? null],
    ['Disk I/O', describeNodeDiskIo(status).join('; ') || null],
    ['Capabilities', status.capabilities?.join(', ') || null],
    ['Quorate version', status.quorateVersion],
    ['Storage pools', status.pools.join(', ')],
    ['Lost pools', (status.isAlive && status.lostPools?.join(', ')) || null],
    ['Failing pings', (status.isAlive && status.linkFaults?.map(describeLinkFault).join('; ')) || null],
    ['Networks', status.networks.join(', ')],
    ['Network mode', status.network?.mode ?? null],
    ['Network lacks', status.network?.missing.join(', ') || null],
    ['Network errors', status.network?.problems.join('; ') || null],
    ['Joined', formatTimestamp(status.joinedAt, nowMs)],
  ]);
};

const cordonCommand: CommandFactory = (run) =>
  defineCommand(
    'cordon',
    'Mark a node as unschedulable. No VMs will be created on the node or migrated to it. Its existing VMs keep running and can still be started.',
    ['quorate node cordon rack-4'],
  )
    .argument(...NAME_ARGUMENT)
    .action(
      run(async (session, _options, [name = '']) => {
        const input = validateInput(nodeKind.namedSchema, { name }, 'node cordon');
        const node = await (await session.connect()).request(nodeKind.resourceSchema, (api, callOptions) =>
          api.nodes.cordon.mutate(input, callOptions),
        );
        const result =
          node.status.state === 'maintenance'
            ? 'is already unschedulable because it is in maintenance mode'
            : 'is cordoned';
        printResult(
          session,
          node,
          () => `Node ${name} ${result}. To allow new VMs again, run "quorate node uncordon ${name}".\n`,
        );
      }),
    );

const uncordonCommand: CommandFactory = (run) =>
  defineCommand(
    'uncordon',
    'Mark a cordoned or drained node as schedulable. VMs that were migrated to other nodes stay on those nodes.',
    ['quorate node uncordon rack-4'],
  )
    .argument(...NAME_ARGUMENT)
    .action(
      run(async (session, _options, [name = '']) => {
        const input = validateInput(nodeKind.namedSchema, { name }, 'node uncordon');
        const node = await (await session.connect()).request(nodeKind.resourceSchema, (api, callOptions) =>
          api.nodes.uncordon.mutate(input, callOptions),
        );
        printResult(session, node, () => `Node ${name} is uncordoned (state: ${formatState(node)}).\n`);
      }),
    );

const defineTrustCommand =
  (verb: 'trust' | 'untrust', description: string): CommandFactory =>
  (run) =>
    defineCommand(verb, description, [`quorate node ${verb} rack-4`])
      .argument(...NAME_ARGUMENT)
      .action(
        run(async (session, _options, [name = '']) => {
          const trusted = verb === 'trust';
          const input = validateInput(SetNodeTrustInputSchema, { name, trusted }, `node ${verb}`);
          const node = await (await session.connect()).request(nodeKind.savedSchema, (api, callOptions) =>
            api.nodes.setTrust.mutate(input, callOptions),
          );
          const result = trusted
            ? 'is trusted to store and maintain backup repositories.'
            : "is not trusted, so new VM backups to its storage pools will fail. If it may be compromised, replace the object store's access key and change the repository passwords.";
          printResult(session, node, () => `Node ${name} ${result}\n`);
          printWarnings(session, node);
        }),
      );

const trustCommand = defineTrustCommand(
  'trust',
  "Let a node store VM backups, and prune, check and serve backup repositories instead of the replicas. The node gets the object store's key and can read or delete all backups. Requires the admin role.",
);
const untrustCommand = defineTrustCommand(
  'untrust',
  "Stop trusting a node with the object store's key and repository maintenance. Root on the node can still delete the VM backups in its storage pools. Requires the admin role.",
);

const deleteCommand = defineDeleteCommand({
  description: "Delete a node from the cluster. The node's certificate is revoked. No files are deleted from the host.",
  examples: ['quorate node delete rack-4 --yes'],
  argument: NAME_ARGUMENT,
  nameSchema: nodeKind.namedSchema,
  options: [
    [
      '--force',
      'delete the node even if it has VMs or VM backups; the VMs are removed from the cluster, HA VMs are powered off, and the backups become inaccessible',
    ],
  ],
  confirmation: ({ name, force }) => ({
    operation: `deleting node ${name}`,
    action: `delete this node${force ? ' and remove its VMs from the cluster' : ''}`,
  }),
  output: RemoveNodeOutputSchema,
  call: (api, { name, force = false }, callOptions) =>
    api.nodes.delete.mutate({ name, force, confirm: name }, callOptions),
  format: ({ removedVms }, _session, { name }) =>
    `Deleted node ${name}.${removedVms.length === 0 ? '' : ` VMs removed from the cluster: ${removedVms.join(', ')}.`}\n${REVOKE_EXPORT_NOTICE}\n`,
});

type TokenOptions = { readonly ttl?: string; readonly maxUses?: string; readonly name?: string };

const tokenCreateCommand: CommandFactory = (run) =>
  defineCommand(
    'create',
    'Create a join token for a new node. The token is shown only once, together with the command to run on the new host. It cannot be used to add a replica.',
    ['quorate node token create', 'quorate node token create --ttl 15m --max-uses 4 --name "rack 4"'],
  )
    .option('--ttl <duration>', 'how long the token is valid, from 1m to 24h (default: 1h)')
    .option('--max-uses <n>', 'maximum number of hosts that can join with the token (default: 1)')
    .option('--name <name>', 'label that describes the purpose of the token')
    .action(
      run(async (session, { ttl, name, ...options }: TokenOptions) => {
        const maxUses = options.maxUses === undefined ? undefined : parseWholeNumber('--max-uses', options.maxUses);
        await createJoinToken(session, { kind: 'node', ttl, maxUses, name });
      }),
    );

export const nodeCommand = defineResourceCommand(nodeKind, {
  description: 'Manage nodes, the hosts that run VMs.',
  formatList: formatNodes,
  formatDetails: (node, { terminal }) => formatNode(node, terminal.now()),
  list: {
    description: 'List nodes and the resources allocated to their VMs.',
    examples: [
      'quorate node list -o wide',
      "quorate node list --json | jq -r '.items[] | select(.status.isAlive | not).metadata.name'",
    ],
    options: [searchOption('name, state, storage pools and networks')],
  },
  show: { description: 'Show the state and resources of a node.' },
  subcommands: ({ list, show, label }) => [
    list,
    show,
    defineCommandGroup(
      'token',
      'Create join tokens for new nodes. To list or revoke tokens, use "quorate cluster join-token".',
      [tokenCreateCommand],
    ),
    nodeHistoryCommand,
    nodeTopCommand,
    label,
    cordonCommand,
    uncordonCommand,
    nodeDrainCommand,
    trustCommand,
    untrustCommand,
    deleteCommand,
  ],
});
