// Implements `quorate network load-balancer`, which manages TCP load balancers in overlay networks.

import {
  countBackends,
  describeHealthCheck,
  type LoadBalancer,
  loadBalancerKind,
} from '@quorate/core/api/load-balancers';
import { AppError } from '@quorate/core/errors/app-error';
import type { LoadBalancerSpec } from '@quorate/core/networks/load-balancer';
import { Option } from 'commander';
import type { Session } from '../session';
import type { CommandFactory } from '../usage/command-factory';
import { getLabelLines, LABELS_COLUMN, NAME_COLUMN } from '../view/labels';
import { ENFORCED_COLUMN, formatEnforcement } from '../view/security-groups';
import { type Column, formatKeyValues, formatTable } from '../view/table';
import { defineCommand, parseWholeNumber, printResult } from './command';
import { withLabelOptions } from './labels';
import { defineResourceCommand } from './resource-commands';
import { createResource, editResource } from './resource-requests';

const TEXT_OPTIONS = [
  'selector',
  'port',
  'targetPort',
  'network',
  'address',
  'publish',
  'checkPath',
  'checkInterval',
  'checkPort',
  'checkTls',
  'closeConnections',
  'proxyProtocol',
  'description',
] as const;
type SpecOptions = Partial<Readonly<Record<(typeof TEXT_OPTIONS)[number], string>>> & {
  readonly allowFrom?: readonly string[];
};

const COLUMNS: readonly Column<LoadBalancer>[] = [
  NAME_COLUMN,
  { title: 'STATE', cell: ({ status }) => status.state },
  { title: 'NETWORK', cell: ({ spec }) => spec.network },
  { title: 'ADDRESS', cell: ({ spec, status }) => `${status.address}:${spec.port}` },
  { title: 'PUBLISHED', cell: ({ spec }) => String(spec.published?.port ?? '-') },
  {
    title: 'BACKENDS UP',
    cell: ({ status: { backends } }) => `${countBackends(backends).up}/${countBackends(backends).total}`,
  },
  { title: 'SELECTOR', cell: ({ spec }) => spec.selector },
  ENFORCED_COLUMN,
  { title: 'HOST', cell: ({ status }) => status.node ?? '-', isWideOnly: true },
  LABELS_COLUMN,
];
const BACKEND_COLUMNS: readonly Column<LoadBalancer['status']['backends'][number]>[] = [
  { title: 'BACKEND', cell: ({ vm }) => vm },
  { title: 'HOST', cell: ({ node }) => node },
  { title: 'ADDRESS', cell: ({ address, port }) => `${address}:${port}` },
  { title: 'HEALTH', cell: ({ health, detail }) => (detail === '' ? health : `${health} (${detail})`) },
];

const formatLoadBalancer = (balancer: LoadBalancer, { terminal }: Session): string => {
  const { spec } = balancer;
  const name = balancer.metadata.fullName;
  const { state, message, address, node, backends, endpoints } = balancer.status;
  const facts = formatKeyValues([
    ['Name', name],
    ...getLabelLines(balancer),
    ['State', state],
    ['Reason', message || null],
    ['Network', spec.network],
    ['Address', `${name}:${spec.port} (${address})`],
    ['Host', node],
    ['Published at', spec.published && (endpoints.join(', ') || `port ${spec.published.port}`)],
    ['Allowed sources', spec.published && (spec.published.allowedSources.join(', ') || 'any')],
    ['Selector', spec.selector],
    ['Health check', describeHealthCheck(spec.healthCheck)],
    ['PROXY protocol', spec.proxyProtocol ? 'v2' : null],
  ]);
  const summary = facts + formatEnforcement(balancer);
  return backends.length === 0 ? summary : `${summary}\n${formatTable(BACKEND_COLUMNS, backends, terminal)}`;
};

const switchOption = (flag: string, description: string): Option =>
  new Option(`${flag} <on|off>`, `${description} (default: off)`).choices(['on', 'off']);
const parseSwitch = (text: string | undefined, current: boolean | undefined): boolean | undefined =>
  text === undefined ? current : text === 'on' || undefined;

const withSpecOptions = (command: ReturnType<typeof defineCommand>) =>
  command
    .argument('<name>', 'name of the load balancer')
    .option('-l, --selector <selector>', 'label selector for the backend VMs, such as app=web')
    .option('--port <port>', 'TCP port inside the network')
    .option('--target-port <port>', 'TCP port of the backends (default: the same as --port)')
    .option('--network <name>', 'overlay network of the load balancer and its backends (default: default)')
    .option('--address <address>', 'address inside the network (default: a free address)')
    .option('--publish <port>', 'also listen on this port of every host and of the virtual IP, or "none"')
    .option(
      '--allow-from <ranges>',
      'comma-separated IPv4 addresses or ranges that may use the published port, or "any"; can be repeated',
      (text: string, earlier: readonly string[] = []) => [...earlier, ...text.split(',')],
    )
    .option('--check-path <path>', 'check the backends with an HTTP request for this path, or "none" for a TCP check')
    .option('--check-interval <seconds>', 'time between two checks of a backend (default: 2)')
    .option('--check-port <port>', 'TCP port to check, or "none" for the port that receives the connections')
    .addOption(switchOption('--check-tls', 'use TLS for the check, without verifying the certificate'))
    .addOption(switchOption('--close-connections', 'close the connections of a backend that fails the check'))
    .addOption(switchOption('--proxy-protocol', "send the client's address to the backends in a PROXY v2 header"))
    .option('--description <text>', 'description of the load balancer');

const parseNumber = (option: string, text: string | undefined): number | undefined =>
  text === undefined ? undefined : parseWholeNumber(option, text);

const buildPublished = ({ publish, allowFrom }: SpecOptions, current: LoadBalancerSpec['published'] = null) => {
  const port = publish === 'none' ? undefined : (parseNumber('--publish', publish) ?? current?.port);
  if (port === undefined) {
    if (allowFrom === undefined) return null;
    throw new AppError('INVALID_INPUT', {
      message: '--allow-from requires a published port',
      hint: 'Add --publish PORT.',
    });
  }
  if (allowFrom?.join() === 'any') return { port, allowedSources: [] };
  const ranges = allowFrom?.map((range) => range.trim());
  return { port, allowedSources: ranges ?? current?.allowedSources };
};

/** Applies the options to the current spec. The result has not been validated. */
const buildSpec = (options: SpecOptions, current: Partial<LoadBalancerSpec> = {}) => ({
  ...current,
  network: options.network ?? current.network,
  address: options.address ?? current.address,
  selector: options.selector ?? current.selector ?? '',
  port: parseNumber('--port', options.port) ?? current.port ?? 0,
  targetPort: parseNumber('--target-port', options.targetPort) ?? current.targetPort,
  published: buildPublished(options, current.published),
  healthCheck: {
    httpPath: options.checkPath === 'none' ? undefined : (options.checkPath ?? current.healthCheck?.httpPath),
    intervalSeconds: parseNumber('--check-interval', options.checkInterval) ?? current.healthCheck?.intervalSeconds,
    port:
      options.checkPort === 'none'
        ? undefined
        : (parseNumber('--check-port', options.checkPort) ?? current.healthCheck?.port),
    tls: parseSwitch(options.checkTls, current.healthCheck?.tls),
    closeConnections: parseSwitch(options.closeConnections, current.healthCheck?.closeConnections),
  },
  proxyProtocol: parseSwitch(options.proxyProtocol, current.proxyProtocol),
});

const createCommand: CommandFactory = (run) =>
  withSpecOptions(
    defineCommand('create', 'Create a TCP load balancer for the VMs that match a label selector.', [
      'quorate network load-balancer create shop --selector app=web --port 80',
      'quorate network load-balancer create shop --selector app=web --port 80 --publish 30080 --allow-from 192.0.2.0/24',
    ]),
  ).action(
    run(async (session, options: SpecOptions, [name = '']) => {
      if (options.selector === undefined || options.port === undefined)
        throw new AppError('INVALID_INPUT', {
          message: 'network load-balancer create requires --selector and --port',
          hint: `For example, run "quorate network load-balancer create ${name} --selector app=web --port 80".`,
        });
      const metadata = { name, description: options.description };
      const balancer = await createResource(session, loadBalancerKind, { metadata, spec: buildSpec(options) });
      printResult(session, balancer, () => `Created load balancer ${name}.\n${formatLoadBalancer(balancer, session)}`);
    }),
  );

const setCommand: CommandFactory = (run) =>
  withSpecOptions(
    defineCommand('set', 'Change a load balancer. Settings that you do not specify are kept.', [
      'quorate network load-balancer set shop --check-path /healthz',
      'quorate network load-balancer set db --check-path /primary --check-port 8008 --check-tls on --close-connections on',
      'quorate network load-balancer set shop --publish none',
    ]),
  ).action(
    run(async (session, options: SpecOptions, [name = '']) => {
      if (options.allowFrom === undefined && TEXT_OPTIONS.every((option) => options[option] === undefined))
        throw new AppError('INVALID_INPUT', {
          message: 'network load-balancer set requires at least one setting',
          hint: 'Run "quorate network load-balancer set --help" to list the settings.',
        });
      const balancer = await editResource(session, { kind: loadBalancerKind, name }, ({ spec }) => ({
        metadata: { description: options.description },
        spec: buildSpec(options, spec),
      }));
      printResult(session, balancer, () => formatLoadBalancer(balancer, session));
    }),
  );

export const loadBalancerCommand = defineResourceCommand(loadBalancerKind, {
  description: 'Manage TCP load balancers for VMs.',
  formatList: (balancers, { terminal }) =>
    balancers.length === 0
      ? 'No load balancers. Create one with "quorate network load-balancer create".\n'
      : formatTable(COLUMNS, balancers, terminal),
  formatDetails: formatLoadBalancer,
  show: { description: 'Show a load balancer and the health of its backends.' },
  delete: {
    description: 'Delete a load balancer. Its backend VMs are kept.',
    confirmation: ({ name }) => ({
      operation: `deleting load balancer ${name}`,
      action: `delete load balancer ${name}`,
    }),
  },
  subcommands: (derived) =>
    Object.values({ ...derived, create: createCommand, set: withLabelOptions(loadBalancerKind, setCommand) }),
});
