import {
  type DrainNodeOutput,
  DrainNodeOutputSchema,
  ListNodesOutputSchema,
  NamedNodeSchema,
  type Node,
  NodeSchema,
  RemoveNodeOutputSchema,
} from '@quorate/core/api/nodes';
import type { Session } from '../session';
import { pairs, table } from '../view/table';
import { bytes, count, moment } from '../view/words';
import { type AddCommand, checkInput, confirm, noun, show, verb, wholeNumber } from './command';
import { createJoinToken } from './join-token';
import { YES } from './vm-task';

const NAME = ['<node>', 'name of the node'] as const;

const stateOf = ({ state, isAlive, isCordoned }: Node): string => {
  if (state === 'not-ready') return isCordoned ? 'not ready, cordoned' : 'not ready';
  return state === 'maintenance' && !isAlive ? 'maintenance, offline' : state;
};
const qemuOf = ({ accel, qemuVersion }: Node): string =>
  qemuVersion === null ? 'not installed' : `${qemuVersion}, ${accel === 'kvm' ? 'KVM' : 'emulated'}`;
const freeOf = (free: number | null): string => (free === null ? 'unknown' : bytes(free));

const listView = (nodes: readonly Node[], { terminal }: Session): string => {
  if (nodes.length === 0)
    return 'No nodes found. To run VMs on a replica, run "sudo quorated node enable" on its host. To add another host, run "quorate node token create".\n';
  return table<Node>(
    [
      { title: 'NAME', cell: ({ name }) => name },
      { title: 'STATE', cell: stateOf },
      { title: 'VMS', cell: ({ used }) => String(used.vms), align: 'right' },
      { title: 'CPUS', cell: ({ used, cpus }) => `${used.cpus} of ${cpus}`, align: 'right' },
      {
        title: 'MEMORY',
        cell: ({ used, memoryBytes }) => `${bytes(used.memoryBytes)} of ${bytes(memoryBytes)}`,
        align: 'right',
      },
      { title: 'FREE DISK', cell: ({ freeDiskBytes }) => freeOf(freeDiskBytes), align: 'right', extra: 1 },
      { title: 'QEMU', cell: qemuOf },
      { title: 'VERSION', cell: ({ quorateVersion }) => quorateVersion, extra: 2 },
      { title: 'REPLICA', cell: ({ isReplica }) => (isReplica ? 'yes' : 'no'), isWideOnly: true },
      { title: 'ARCH', cell: ({ arch }) => arch, isWideOnly: true },
      { title: 'POOLS', cell: ({ pools }) => pools.join(',') || '-', isWideOnly: true },
      { title: 'NETWORKS', cell: ({ networks }) => networks.join(',') || '-', isWideOnly: true },
    ],
    nodes,
    terminal,
  );
};

const nodeView = (node: Node, nowMs: number): string =>
  pairs([
    ['Name', `${node.name}${node.isReplica ? ' (also a replica)' : ''}`],
    ['State', stateOf(node)],
    [node.isAlive ? 'Online since' : 'Offline since', moment(node.since, nowMs)],
    [
      'VMs',
      `${node.used.vms} (${count(node.used.cpus, 'vCPU')} and ${bytes(node.used.memoryBytes)} of memory allocated)`,
    ],
    ['CPUs', `${node.cpus} (${node.arch})`],
    ['Memory', bytes(node.memoryBytes)],
    ['Free memory', freeOf(node.freeMemoryBytes)],
    ['Free disk', freeOf(node.freeDiskBytes)],
    ['QEMU', node.qemuVersion === null ? 'not installed (run "sudo quorated node enable" on the host)' : qemuOf(node)],
    ['Quorate version', node.quorateVersion],
    ['Storage pools', node.pools.join(', ')],
    ['Networks', node.networks.join(', ')],
    ['Joined', moment(node.joinedAt, nowMs)],
  ]);

const drainView = ({ node, tasks }: DrainNodeOutput): string => {
  const heading = `Node ${node.name} is in maintenance mode.\n`;
  if (tasks.length === 0) return heading;
  const jobs = tasks.map(({ name, jobId }) => `  ${name}: job ${jobId}\n`).join('');
  return `${heading}${jobs}To wait until these VMs are migrated or shut down, run "quorate job wait ${tasks.map(({ jobId }) => jobId).join(' ')}".\n`;
};

const listCommand: AddCommand = (run) =>
  verb('list', 'List nodes and the resources allocated to their VMs.', [
    'quorate node list -o wide',
    "quorate node list --json | jq -r '.nodes[] | select(.isAlive | not).name'",
  ])
    .option(
      '--search <text>',
      'show only nodes that contain every word of the text (searches name, state, storage pools and networks)',
    )
    .action(
      run(async (session, { search }: { readonly search?: string }) => {
        const list = await (await session.connect()).ask(ListNodesOutputSchema, (api, at) =>
          api.nodes.list.query({ search }, at),
        );
        show(session, list, () => listView(list.nodes, session));
      }),
    );

const showCommand: AddCommand = (run) =>
  verb('show', 'Show the state and resources of a node.', ['quorate node show rack-4'])
    .argument(...NAME)
    .action(
      run(async (session, _options, [name = '']) => {
        const named = checkInput(NamedNodeSchema, { name }, 'node show');
        const node = await (await session.connect()).ask(NodeSchema, (api, at) => api.nodes.get.query(named, at));
        show(session, node, () => nodeView(node, session.terminal.now()));
      }),
    );

const drainCommand: AddCommand = (run) =>
  verb(
    'drain',
    'Put a node into maintenance mode and migrate its VMs to other nodes. A running VM that no other node can accept is shut down. The command prints the job IDs and does not wait for the jobs.',
    ['quorate node drain rack-4 --yes'],
  )
    .argument(...NAME)
    .option(...YES)
    .action(
      run(async (session, { yes }: { readonly yes?: boolean }, [name = '']) => {
        const named = checkInput(NamedNodeSchema, { name }, 'node drain');
        const client = await session.connect();
        const { used } = await client.ask(NodeSchema, (api, at) => api.nodes.get.query(named, at));
        const act = `migrate or shut down ${count(used.vms, 'VM')} on this node`;
        if (!yes && used.vms > 0)
          await confirm(session, { word: name, doing: `draining node ${name}`, act, done: 'changed' });
        const drained = await client.ask(DrainNodeOutputSchema, (api, at) => api.nodes.drain.mutate(named, at));
        show(session, drained, () => drainView(drained));
      }),
    );

const cordonCommand: AddCommand = (run) =>
  verb(
    'cordon',
    'Mark a node as unschedulable. No VMs will be created on the node or migrated to it. Its existing VMs keep running and can still be started.',
    ['quorate node cordon rack-4'],
  )
    .argument(...NAME)
    .action(
      run(async (session, _options, [name = '']) => {
        const named = checkInput(NamedNodeSchema, { name }, 'node cordon');
        const node = await (await session.connect()).ask(NodeSchema, (api, at) => api.nodes.cordon.mutate(named, at));
        const result =
          node.state === 'maintenance' ? 'is already unschedulable because it is in maintenance mode' : 'is cordoned';
        show(
          session,
          node,
          () => `Node ${name} ${result}. To allow new VMs again, run "quorate node uncordon ${name}".\n`,
        );
      }),
    );

const uncordonCommand: AddCommand = (run) =>
  verb(
    'uncordon',
    'Mark a cordoned or drained node as schedulable. VMs that were migrated to other nodes stay on those nodes.',
    ['quorate node uncordon rack-4'],
  )
    .argument(...NAME)
    .action(
      run(async (session, _options, [name = '']) => {
        const named = checkInput(NamedNodeSchema, { name }, 'node uncordon');
        const node = await (await session.connect()).ask(NodeSchema, (api, at) => api.nodes.uncordon.mutate(named, at));
        show(session, node, () => `Node ${name} is uncordoned (state: ${stateOf(node)}).\n`);
      }),
    );

const removeCommand: AddCommand = (run) =>
  verb(
    'delete',
    "Delete a node from the cluster. The node's certificate is revoked. No files are deleted from the host.",
    ['quorate node delete rack-4 --yes'],
  )
    .argument(...NAME)
    .option(
      '--force',
      'delete the node even if it has VMs or VM backups; the VMs are removed from the cluster and the backups become inaccessible',
    )
    .option(...YES)
    .action(
      run(
        async (session, { yes, force = false }: { readonly yes?: boolean; readonly force?: boolean }, [name = '']) => {
          checkInput(NamedNodeSchema, { name }, 'node delete');
          const client = await session.connect();
          if (!yes)
            await confirm(session, {
              word: name,
              doing: `deleting node ${name}`,
              act: `delete this node${force ? ' and remove its VMs from the cluster' : ''}`,
              done: 'deleted',
            });
          const removed = await client.ask(RemoveNodeOutputSchema, (api, at) =>
            api.nodes.remove.mutate({ name, force, confirm: name }, at),
          );
          show(
            session,
            removed,
            () =>
              `Deleted node ${name}.${removed.forgotten.length === 0 ? '' : ` VMs removed from the cluster: ${removed.forgotten.join(', ')}.`}\n`,
          );
        },
      ),
    );

type TokenOptions = { readonly ttl?: string; readonly maxUses?: string; readonly name?: string };

const tokenCreateCommand: AddCommand = (run) =>
  verb(
    'create',
    'Create a join token for a new node. The token is shown only once, together with the command to run on the new host. It cannot be used to add a replica.',
    ['quorate node token create', 'quorate node token create --ttl 15m --max-uses 4 --name "rack 4"'],
  )
    .option('--ttl <duration>', 'how long the token is valid, from 1m to 24h (default: 1h)')
    .option('--max-uses <n>', 'maximum number of hosts that can join with the token (default: 1)')
    .option('--name <name>', 'label that describes the purpose of the token')
    .action(
      run(async (session, { ttl, name, ...options }: TokenOptions) => {
        const maxUses = options.maxUses === undefined ? undefined : wholeNumber('--max-uses', options.maxUses);
        await createJoinToken(session, { kind: 'node', ttl, maxUses, name });
      }),
    );

/** `quorate node …`. */
export const nodeCommand = noun('node', 'Manage nodes, the hosts that run VMs.', [
  listCommand,
  showCommand,
  noun('token', 'Create join tokens for new nodes. To list or revoke tokens, use "quorate cluster join-token".', [
    tokenCreateCommand,
  ]),
  cordonCommand,
  uncordonCommand,
  drainCommand,
  removeCommand,
]);
