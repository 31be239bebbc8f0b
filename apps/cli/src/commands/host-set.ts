// Implements `quorate host set`, which changes how the cluster uses a host that runs VMs.

import { nodeKind } from '@quorate/core/api/nodes';
import { AppError } from '@quorate/core/errors/app-error';
import { Option } from 'commander';
import type { Session } from '../session';
import type { CommandFactory } from '../usage/command-factory';
import { defineCommand, printResult, validateInput } from './command';
import { withLabelOptions } from './labels';
import { formatNodeState } from './node';
import { printWarnings } from './vm-task';

type Options = Partial<Record<'schedulable' | 'unschedulable' | 'trust' | 'untrust', boolean>>;

const setSchedulable = async (session: Session, name: string, isSchedulable: boolean) => {
  const node = await (await session.connect()).request(nodeKind.resourceSchema, (api, call) =>
    api.nodes[isSchedulable ? 'uncordon' : 'cordon'].mutate({ name }, call),
  );
  const message = isSchedulable
    ? `Host ${name} is schedulable (state: ${formatNodeState(node)}).`
    : `Host ${name} accepts no new VMs. To allow them again, run "quorate host set ${name} --schedulable".`;
  return { node, message };
};

const setTrust = async (session: Session, name: string, trusted: boolean) => {
  const node = await (await session.connect()).request(nodeKind.savedSchema, (api, call) =>
    api.nodes.setTrust.mutate({ name, trusted }, call),
  );
  printWarnings(session, node);
  const message = trusted
    ? `Host ${name} is trusted to store and maintain backup repositories.`
    : `Host ${name} is not trusted, so new VM backups to its storage pools will fail. If it may be compromised, replace the object store's access key and change the repository passwords.`;
  return { node, message };
};

const setHost = async (session: Session, options: Options, [name = '']: readonly string[]): Promise<void> => {
  validateInput(nodeKind.namedSchema, { name }, 'host set');
  const { schedulable = false, unschedulable, trust = false, untrust } = options;
  const results = [
    ...(trust || untrust ? [await setTrust(session, name, trust)] : []),
    ...(schedulable || unschedulable ? [await setSchedulable(session, name, schedulable)] : []),
  ];
  if (results.length === 0)
    throw new AppError('INVALID_INPUT', {
      message: 'no change was specified',
      hint: 'Run "quorate host set --help" to list the settings that you can change.',
    });
  printResult(session, results.at(-1)?.node, () => results.map(({ message }) => `${message}\n`).join(''));
};

const setCommand: CommandFactory = (run) =>
  defineCommand('set', 'Change the labels of a host, or whether it gets new VMs and stores backups.', [
    'quorate host set n4 --label zone=a',
    'quorate host set n4 --unschedulable',
  ])
    .argument('<host>', 'name of the host')
    .option('--unschedulable', 'create no VMs on the host and migrate none to it; its VMs keep running')
    .addOption(
      new Option('--schedulable', 'allow new VMs again; VMs that have left do not return').conflicts('unschedulable'),
    )
    .option(
      '--trust',
      "let the host store, prune, check and serve VM backups; it gets the object store's key, and can read or delete all backups",
    )
    .addOption(
      new Option('--untrust', 'end that trust; root on the host can still delete the backups in its pools').conflicts(
        'trust',
      ),
    )
    .action(run(setHost));

export const hostSetCommand = withLabelOptions(nodeKind, setCommand);
