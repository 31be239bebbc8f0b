// Implements `quorate cluster status`, `simulate` and `database`.

import { DatabaseUsageSchema } from '@quorate/core/api/database';
import type { SimulateNodeFailureInput } from '@quorate/core/api/placement';
import { SimulateOutputSchema } from '@quorate/core/cluster/reports';
import { AppError } from '@quorate/core/errors/app-error';
import { NodeFailureSchema } from '@quorate/core/placement/placement-reports';
import { Command } from 'commander';
import type { Session } from '../session';
import type { CommandFactory } from '../usage/command-factory';
import { withForms } from '../usage/forms';
import { formatDatabaseUsage } from '../view/database';
import { formatNodeFailure } from '../view/placement';
import { formatSimulation } from '../view/quorum-change';
import { formatClusterStatus } from '../view/status';
import { confirm, defineCommand, printResult } from './command';
import { followOperation, requestTask } from './follow-operation';
import { watchStatus } from './watch';

const statusCommand: CommandFactory = (run) =>
  defineCommand(
    'status',
    'Show the quorum, leader, members, joins in progress and failing health checks. Works without quorum.',
    [
      'quorate cluster status',
      'quorate cluster status --watch',
      'quorate cluster status --json | jq .quorum.toleranceNow',
    ],
  )
    .option('--watch', 'keep refreshing the output until interrupted')
    .action(
      run(async (session, options: { watch?: boolean }) => {
        if (options.watch)
          return watchStatus(session, {
            json: (status) => status,
            text: (status) => formatClusterStatus(status, session.terminal),
          });
        const status = await (await session.connect()).status();
        return printResult(session, status, () => formatClusterStatus(status, session.terminal));
      }),
    );

const activeCommand: CommandFactory = (run) =>
  defineCommand(
    '--virtual-ip',
    'Show which replica holds the virtual IP. To move the virtual IP, drain that replica.',
    ['quorate cluster status --virtual-ip', 'quorate cluster status --virtual-ip --json | jq -r .active'],
  ).action(
    run(async (session) => {
      const { virtualIp = { addresses: [], active: null } } = await (await session.connect()).status();
      const { addresses, active } = virtualIp;
      printResult(session, virtualIp, () =>
        addresses.length === 0
          ? 'No virtual IP is configured. To configure one, set virtual_ip.address.\n'
          : `${active ?? 'no replica'} holds ${addresses.join(', ')}\n`,
      );
    }),
  );

export const simulateCommand: CommandFactory = (run) =>
  defineCommand(
    'simulate',
    'Simulate failures of hosts and network links, and show their effect on quorum and VMs. Makes no changes.',
    [
      'quorate cluster simulate --down quorate-1',
      'quorate cluster simulate --nodes n1,n2',
      'quorate cluster simulate --links quorate-0-quorate-1,quorate-0-quorate-2',
      'quorate cluster simulate --down quorate-1,quorate-2 --json',
    ],
  )
    .option('--down <members>', 'comma-separated IDs or names of the members to simulate as down')
    .option('--nodes <nodes>', 'comma-separated names of the hosts to simulate as down')
    .option(
      '--links <pairs>',
      'comma-separated network links to simulate as down, each written as two member IDs or names joined by a dash',
    )
    .action(run(simulate));

const simulate = async (session: Session, options: { down?: string; links?: string; nodes?: string }) => {
  const down = splitList(options.down);
  const links = splitList(options.links);
  const nodes = splitList(options.nodes);
  if (down.length + links.length + nodes.length === 0)
    throw new AppError('INVALID_INPUT', { message: 'specify at least one failure with --down, --nodes or --links' });
  const client = await session.connect();
  const simulateVms = (input: Partial<SimulateNodeFailureInput>) =>
    client.request(NodeFailureSchema, (api, callOptions) =>
      api.vms.simulateFailure.query({ nodes, ...input }, callOptions),
    );
  // A replica and a node on the same host fail together.
  const failedNodes = nodes.length === 0 ? [] : (await simulateVms({})).nodes;
  const members = [...down, ...failedNodes.flatMap(({ name, isReplica }) => (isReplica ? [name] : []))];
  const simulated = await client.request(SimulateOutputSchema, (api, callOptions) =>
    api.cluster.simulate.query({ down: members, links }, callOptions),
  );
  // The quorum simulation also works without quorum, but the VMs cannot be read then.
  const compute = simulated.now.hasQuorum
    ? await simulateVms({
        replicas: simulated.down.map(({ name }) => name),
        links: simulated.cut.map(({ from, to }) => ({ from: from.name, to: to.name })),
        isQuorumLost: !simulated.then.hasQuorum,
      })
    : null;
  printResult(session, { ...simulated, compute }, () =>
    [formatSimulation(simulated), compute && formatNodeFailure(compute)].filter(Boolean).join('\n'),
  );
};

const splitList = (text = ''): string[] =>
  text
    .split(',')
    .map((part) => part.trim())
    .filter((part) => part !== '');

const databaseCommand: CommandFactory = (run) =>
  defineCommand(
    'database',
    'Show the size of the etcd database, usage by record type, and the estimated time until the database is full.',
    ['quorate cluster database', `quorate cluster database --json | jq '.families[0]'`],
  ).action(
    run(async (session) => {
      const client = await session.connect();
      const usage = await client.request(DatabaseUsageSchema, (api, callOptions) =>
        api.database.usage.query(undefined, callOptions),
      );
      return printResult(session, usage, () => formatDatabaseUsage(usage));
    }),
  );

const defragCommand: CommandFactory = (run) =>
  new Command('--defrag')
    .description(
      'Free unused space in the etcd database. Compacts the history, defragments each member (leader last) and clears the NOSPACE alarm.',
    )
    .option('--yes', 'skip the confirmation prompt')
    .addHelpText(
      'after',
      `
Examples:
  quorate cluster database --defrag
  quorate cluster database --defrag --yes --json

This command also works when the database is full and rejects writes. Each member is unavailable while it is being
defragmented, typically for a few seconds per GiB.`,
    )
    .action(run((session, options: { yes?: boolean }) => defragment(session, options)));

const defragment = async (session: Session, { yes }: { yes?: boolean }): Promise<void> => {
  const client = await session.connect();
  const printText = (text: string) => (session.isJson ? undefined : session.terminal.out(text));
  const usage = await client.request(DatabaseUsageSchema, (api, callOptions) =>
    api.database.usage.query(undefined, callOptions),
  );
  printText(`${formatDatabaseUsage(usage)}\n`);
  const action = 'compact the database and defragment one member at a time';
  if (yes !== true)
    await confirm(session, {
      expected: 'defrag',
      operation: 'defragmenting the database',
      action,
      pastParticiple: 'changed',
    });
  await followOperation(
    session,
    await requestTask(session, (api, call) => api.database.defragment.mutate(undefined, call)),
  );
};

export const clusterStatusCommand = withForms(statusCommand, [activeCommand]);
export const clusterDatabaseCommand = withForms(databaseCommand, [defragCommand]);
