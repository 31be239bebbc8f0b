// Implements `quorate load-balancer`, which manages TCP load balancers in overlay networks.

import {
  CreateLoadBalancerInputSchema,
  ListLoadBalancersOutputSchema,
  type LoadBalancer,
  LoadBalancerSchema,
  NamedLoadBalancerSchema,
  UpdateLoadBalancerInputSchema,
} from '@quorate/core/api/load-balancers';
import type { LoadBalancerSpec } from '@quorate/core/compute/load-balancer';
import { AppError } from '@quorate/core/errors/app-error';
import type { Session } from '../session';
import { formatSelected, getLabelLines, LABELS_COLUMN } from '../view/labels';
import { type Column, formatKeyValues, formatTable } from '../view/table';
import {
  type CommandFactory,
  defineCommand,
  defineCommandGroup,
  parseWholeNumber,
  printResult,
  validateInput,
} from './command';
import { defineDeleteCommand, defineListCommand } from './declared-commands';
import { defineLabelCommand, SELECTOR_OPTION } from './labels';

const TEXT_OPTIONS = [
  'selector',
  'port',
  'targetPort',
  'network',
  'address',
  'publish',
  'checkPath',
  'checkInterval',
  'description',
] as const;
type SpecOptions = Partial<Readonly<Record<(typeof TEXT_OPTIONS)[number], string>>> & {
  readonly allowFrom?: readonly string[];
};

const NAME_ARGUMENT = ['<name>', 'name of the load balancer'] as const;

const COLUMNS: readonly Column<LoadBalancer>[] = [
  { title: 'NAME', cell: ({ name }) => name },
  { title: 'STATE', cell: ({ state }) => state },
  { title: 'NETWORK', cell: ({ spec }) => spec.network },
  { title: 'ADDRESS', cell: ({ address, spec }) => `${address}:${spec.port}` },
  { title: 'PUBLISHED', cell: ({ spec }) => String(spec.published?.port ?? '-') },
  {
    title: 'BACKENDS UP',
    cell: ({ backends }) => `${backends.filter(({ health }) => health === 'up').length}/${backends.length}`,
  },
  { title: 'SELECTOR', cell: ({ spec }) => spec.selector },
  { title: 'NODE', cell: ({ node }) => node ?? '-', isWideOnly: true },
  LABELS_COLUMN,
];
const BACKEND_COLUMNS: readonly Column<LoadBalancer['backends'][number]>[] = [
  { title: 'BACKEND', cell: ({ vm }) => vm },
  { title: 'NODE', cell: ({ node }) => node },
  { title: 'ADDRESS', cell: ({ address, port }) => `${address}:${port}` },
  { title: 'HEALTH', cell: ({ health, detail }) => (detail === '' ? health : `${health} (${detail})`) },
];

const formatLoadBalancer = (balancer: LoadBalancer, { terminal }: Session): string => {
  const { name, spec, state, message, backends, endpoints } = balancer;
  const { httpPath, intervalSeconds } = spec.healthCheck;
  const facts = formatKeyValues([
    ['Name', name],
    ...getLabelLines(balancer),
    ['State', state],
    ['Reason', message || null],
    ['Network', spec.network],
    ['Address', `${name}:${spec.port} (${balancer.address})`],
    ['Node', balancer.node],
    ['Published at', spec.published && (endpoints.join(', ') || `port ${spec.published.port}`)],
    ['Allowed sources', spec.published && (spec.published.allowedSources.join(', ') || 'any')],
    ['Selector', spec.selector],
    ['Health check', `${httpPath === undefined ? 'TCP' : `HTTP GET ${httpPath}`} every ${intervalSeconds} s`],
  ]);
  return backends.length === 0 ? facts : `${facts}\n${formatTable(BACKEND_COLUMNS, backends, terminal)}`;
};

const withSpecOptions = (command: ReturnType<typeof defineCommand>) =>
  command
    .argument(...NAME_ARGUMENT)
    .option('-l, --selector <selector>', 'label selector for the backend VMs, such as app=web')
    .option('--port <port>', 'TCP port inside the network')
    .option('--target-port <port>', 'TCP port of the backends (default: the same as --port)')
    .option('--network <name>', 'overlay network of the load balancer and its backends (default: default)')
    .option('--address <address>', 'address inside the network (default: a free address)')
    .option('--publish <port>', 'also listen on this port of every node and of the virtual IP, or "none"')
    .option(
      '--allow-from <ranges>',
      'comma-separated IPv4 addresses or ranges that may use the published port, or "any"; can be repeated',
      (text: string, earlier: readonly string[] = []) => [...earlier, ...text.split(',')],
    )
    .option('--check-path <path>', 'check the backends with an HTTP request for this path, or "none" for a TCP check')
    .option('--check-interval <seconds>', 'time between two checks of a backend (default: 2)')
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
  const ranges = allowFrom?.map((range) => (range.includes('/') ? range.trim() : `${range.trim()}/32`));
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
  },
});

const fetchLoadBalancer = async (session: Session, name: string): Promise<LoadBalancer> => {
  const input = validateInput(NamedLoadBalancerSchema, { name }, 'load-balancer');
  const client = await session.connect();
  return client.request(LoadBalancerSchema, (api, callOptions) => api.loadBalancers.get.query(input, callOptions));
};

const listCommand = defineListCommand({
  description: 'List load balancers.',
  examples: ['quorate load-balancer list'],
  options: [SELECTOR_OPTION],
  output: ListLoadBalancersOutputSchema,
  call: (api, { selector }, callOptions) => api.loadBalancers.list.query({ selector }, callOptions),
  format: ({ loadBalancers: rows }, { terminal }, { selector }) =>
    rows.length === 0 && selector === undefined
      ? 'No load balancers. Create one with "quorate load-balancer create".\n'
      : formatSelected(formatTable(COLUMNS, rows, terminal), rows.length, selector),
});

const showCommand: CommandFactory = (run) =>
  defineCommand('show', 'Show a load balancer and the health of its backends.', ['quorate load-balancer show shop'])
    .argument(...NAME_ARGUMENT)
    .action(
      run(async (session, _options, [name = '']) => {
        const balancer = await fetchLoadBalancer(session, name);
        printResult(session, balancer, () => formatLoadBalancer(balancer, session));
      }),
    );

const createCommand: CommandFactory = (run) =>
  withSpecOptions(
    defineCommand('create', 'Create a TCP load balancer for the VMs that match a label selector.', [
      'quorate load-balancer create shop --selector app=web --port 80',
      'quorate load-balancer create shop --selector app=web --port 80 --publish 30080 --allow-from 192.0.2.0/24',
    ]),
  ).action(
    run(async (session, options: SpecOptions, [name = '']) => {
      if (options.selector === undefined || options.port === undefined)
        throw new AppError('INVALID_INPUT', {
          message: 'load-balancer create requires --selector and --port',
          hint: `For example, run "quorate load-balancer create ${name} --selector app=web --port 80".`,
        });
      const request = { name, spec: buildSpec(options), description: options.description };
      const input = validateInput(CreateLoadBalancerInputSchema, request, 'load-balancer create');
      const balancer = await (await session.connect()).request(LoadBalancerSchema, (api, callOptions) =>
        api.loadBalancers.create.mutate(input, callOptions),
      );
      printResult(session, balancer, () => `Created load balancer ${name}.\n${formatLoadBalancer(balancer, session)}`);
    }),
  );

const setCommand: CommandFactory = (run) =>
  withSpecOptions(
    defineCommand('set', 'Change a load balancer. Settings that you do not specify are kept.', [
      'quorate load-balancer set shop --check-path /healthz',
      'quorate load-balancer set shop --publish none',
    ]),
  ).action(
    run(async (session, options: SpecOptions, [name = '']) => {
      if (options.allowFrom === undefined && TEXT_OPTIONS.every((option) => options[option] === undefined))
        throw new AppError('INVALID_INPUT', {
          message: 'load-balancer set requires at least one setting',
          hint: 'Run "quorate load-balancer set --help" to list the settings.',
        });
      const { spec, resourceVersion } = await fetchLoadBalancer(session, name);
      const request = { name, resourceVersion, spec: buildSpec(options, spec), description: options.description };
      const input = validateInput(UpdateLoadBalancerInputSchema, request, 'load-balancer set');
      const balancer = await (await session.connect()).request(LoadBalancerSchema, (api, callOptions) =>
        api.loadBalancers.update.mutate(input, callOptions),
      );
      printResult(session, balancer, () => formatLoadBalancer(balancer, session));
    }),
  );

const deleteCommand = defineDeleteCommand({
  description: 'Delete a load balancer. Its backend VMs are kept.',
  examples: ['quorate load-balancer delete shop --yes'],
  argument: NAME_ARGUMENT,
  nameSchema: NamedLoadBalancerSchema,
  confirmation: ({ name }) => ({ operation: `deleting load balancer ${name}`, action: `delete load balancer ${name}` }),
  output: NamedLoadBalancerSchema,
  call: (api, { name }, callOptions) => api.loadBalancers.delete.mutate({ name }, callOptions),
  format: (_response, _session, { name }) => `Deleted load balancer ${name}.\n`,
});

/** The `quorate load-balancer` command group. */
export const loadBalancerCommand = defineCommandGroup('load-balancer', 'Manage TCP load balancers for VMs.', [
  listCommand,
  showCommand,
  createCommand,
  setCommand,
  defineLabelCommand('load-balancer', 'shop'),
  deleteCommand,
]);
