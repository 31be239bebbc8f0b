import { DrainNodeOutputSchema, ListNodesOutputSchema, NamedNodeSchema, type Node, NodeSchema, RemoveNodeOutputSchema } from '@quorate/core/api/nodes';
import type { Session } from '../session';
import { pairs, table } from '../view/table';
import { bytes, count, moment } from '../view/words';
import { type AddCommand, checkInput, confirm, noun, show, verb, wholeNumber } from './command';
import { createJoinToken } from './join-token';

const NAME = ['<name>', 'as "quorate node list" shows it'] as const;

const stateOf = ({ state, isAlive }: Node): string => (state === 'maintenance' && !isAlive ? 'maintenance, off' : state.replace('-', ' '));
const qemuOf = ({ accel, qemuVersion }: Node): string => (qemuVersion === null ? 'none' : `${qemuVersion}, ${accel === 'kvm' ? 'KVM' : 'emulated'}`);
const freeOf = (free: number | null): string => (free === null ? '?' : bytes(free));

const listView = (nodes: readonly Node[], { terminal }: Session): string => {
  if (nodes.length === 0) return 'There is no such node. Run "sudo quorated node enable" on a replica, or add a host: "quorate node token create".\n';
  return table<Node>(
    [
      { title: 'NAME', cell: ({ name }) => name },
      { title: 'STATE', cell: stateOf },
      { title: 'MACHINES', cell: ({ used }) => String(used.vms), align: 'right' },
      { title: 'CPUS', cell: ({ used, cpus }) => `${used.cpus} of ${cpus}`, align: 'right' },
      { title: 'MEMORY', cell: ({ used, memoryBytes }) => `${bytes(used.memoryBytes)} of ${bytes(memoryBytes)}`, align: 'right' },
      { title: 'FREE DISK', cell: ({ freeDiskBytes }) => freeOf(freeDiskBytes), align: 'right', extra: 1 },
      { title: 'QEMU', cell: qemuOf },
      { title: 'VERSION', cell: ({ quorateVersion }) => quorateVersion, extra: 2 },
    ],
    nodes,
    terminal,
  );
};

const nodeView = (node: Node, nowMs: number): string =>
  pairs([
    ['name', `${node.name}${node.isReplica ? ' (a replica)' : ''}`],
    ['state', stateOf(node)],
    [node.isAlive ? 'heard since' : 'silent since', moment(node.since, nowMs)],
    ['machines', `${node.used.vms}, with ${count(node.used.cpus, 'processor')} and ${bytes(node.used.memoryBytes)}`],
    ['processors', `${node.cpus}, ${node.arch}`],
    ['memory', `${bytes(node.memoryBytes)}, free: ${freeOf(node.freeMemoryBytes)}`],
    ['free disk', freeOf(node.freeDiskBytes)],
    ['QEMU', node.qemuVersion === null ? 'none: run "sudo quorated node enable" on that host' : qemuOf(node)],
    ['Quorate', node.quorateVersion],
    ['pools', node.pools.join(', ')],
    ['networks', node.networks.join(', ')],
    ['joined', moment(node.joinedAt, nowMs)],
  ]);

const listCommand: AddCommand = (run) =>
  verb('list', 'List the nodes, with what their machines take of them.', ["quorate node list --json | jq -r '.nodes[] | select(.isAlive | not).name'"])
    .option('--search <text>', 'only those in whose name, state, pools or networks each word occurs')
    .action(
      run(async (session, { search }: { readonly search?: string }) => {
        const list = await (await session.connect()).ask(ListNodesOutputSchema, (api, at) => api.nodes.list.query({ search }, at));
        show(session, list, () => listView(list.nodes, session));
      }),
    );

const showCommand: AddCommand = (run) =>
  verb('show', 'Show a node.', ['quorate node show rack-4'])
    .argument(...NAME)
    .action(
      run(async (session, _options, [name = '']) => {
        const named = checkInput(NamedNodeSchema, { name }, 'node show');
        const node = await (await session.connect()).ask(NodeSchema, (api, at) => api.nodes.get.query(named, at));
        show(session, node, () => nodeView(node, session.terminal.now()));
      }),
    );

const drainCommand: AddCommand = (run) =>
  verb('drain', 'Put a node under maintenance: it is given no machines, and its own are moved, or stopped where they cannot be.', [
    'quorate node drain rack-4 --yes',
  ])
    .argument(...NAME)
    .option('--yes', 'do not ask')
    .action(
      run(async (session, { yes }: { readonly yes?: boolean }, [name = '']) => {
        const named = checkInput(NamedNodeSchema, { name }, 'node drain');
        const client = await session.connect();
        const { used } = await client.ask(NodeSchema, (api, at) => api.nodes.get.query(named, at));
        const act = `move or stop ${count(used.vms, 'machine')}`;
        if (!yes && used.vms > 0) await confirm(session, { word: name, doing: `draining ${name}`, act, done: 'changed' });
        const drained = await client.ask(DrainNodeOutputSchema, (api, at) => api.nodes.drain.mutate(named, at));
        show(session, drained, () => `${name} is under maintenance\n${drained.tasks.map((task) => `  ${task.name}: job ${task.jobId}\n`).join('')}`);
      }),
    );

const undrainCommand: AddCommand = (run) =>
  verb('uncordon', 'Let a node take machines again. None comes back by itself.', ['quorate node undrain rack-4'])
    .argument(...NAME)
    .action(
      run(async (session, _options, [name = '']) => {
        const named = checkInput(NamedNodeSchema, { name }, 'node undrain');
        const node = await (await session.connect()).ask(NodeSchema, (api, at) => api.nodes.uncordon.mutate(named, at));
        show(session, node, () => `${name} is ${stateOf(node)}\n`);
      }),
    );

const removeCommand: AddCommand = (run) =>
  verb('delete', 'Take a node out of the cluster. Its certificate ends; nothing on the host is deleted.', ['quorate node remove rack-4 --yes'])
    .argument(...NAME)
    .option('--force', 'also while machines or backups are on it: the cluster forgets the first and cannot reach the others')
    .option('--yes', 'do not ask')
    .action(
      run(async (session, { yes, force = false }: { readonly yes?: boolean; readonly force?: boolean }, [name = '']) => {
        checkInput(NamedNodeSchema, { name }, 'node remove');
        const client = await session.connect();
        if (!yes)
          await confirm(session, { word: name, doing: `removing ${name}`, act: force ? 'remove it and forget its machines' : 'remove it', done: 'removed' });
        const removed = await client.ask(RemoveNodeOutputSchema, (api, at) => api.nodes.remove.mutate({ name, force, confirm: name }, at));
        show(session, removed, () => `removed ${name}${removed.forgotten.length === 0 ? '' : `; forgotten: ${removed.forgotten.join(', ')}`}\n`);
      }),
    );

type TokenOptions = { readonly ttl?: string; readonly maxUses?: string; readonly name?: string };

const tokenCreateCommand: AddCommand = (run) =>
  verb('create', 'Make a token that lets a host become a node, and nothing else. It is shown only this once, with the command for that host.', [
    'quorate node token create',
    'quorate node token create --ttl 15m --max-uses 4 --name "rack 4"',
  ])
    .option('--ttl <duration>', 'how long it is good for, 1m to 24h (default 1h)')
    .option('--max-uses <n>', 'how many hosts may use it (default 1)')
    .option('--name <name>', 'a note for people: what it is for')
    .action(
      run(async (session, { ttl, name, ...options }: TokenOptions) => {
        const maxUses = options.maxUses === undefined ? undefined : wholeNumber('--max-uses', options.maxUses);
        await createJoinToken(session, { kind: 'node', ttl, maxUses, name });
      }),
    );

/** `quorate node …`. */
export const nodeCommand = noun('node', 'Hosts that run virtual machines.', [
  listCommand,
  showCommand,
  noun('token', 'Tokens for new nodes; "quorate cluster join-token" lists and revokes them.', [tokenCreateCommand]),
  drainCommand,
  undrainCommand,
  removeCommand,
]);
