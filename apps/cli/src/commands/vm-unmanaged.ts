// Implements `quorate vm unmanaged`, for VMs that a node has but the cluster has not adopted.

import {
  AdoptVmInputSchema,
  DiscardVmInputSchema,
  DiscardVmOutputSchema,
  ListUnmanagedVmsOutputSchema,
  UNMANAGED_REASON_TEXTS,
  type UnmanagedVm,
} from '@quorate/core/api/unmanaged-vms';
import { formatBytes } from '@quorate/core/text/format';
import type { Session } from '../session';
import type { CommandFactory } from '../usage/command-factory';
import { formatTable } from '../view/table';
import { confirm, defineCommand, defineCommandGroup, printResult, validateInput } from './command';
import { applyLabelChanges } from './labels';
import { runChange } from './vm-change';
import { NIC_MAPPING_OPTION, parseNicMapping } from './vm-move';
import { type TaskOptions, YES_OPTION } from './vm-task';

type AdoptOptions = TaskOptions & {
  readonly toProject: string;
  readonly name?: string;
  readonly label?: readonly string[];
  readonly nic?: readonly string[];
};

const NODE_ARGUMENT = ['<node>', 'host that has the VM'] as const;
const ID_ARGUMENT = ['<id>', 'ID of the VM'] as const;
const EXAMPLE = 'rack-4 0b5e7c1a-3d2f-4a6b-8c9d-1e2f3a4b5c6d';

const formatUnmanagedVms = (vms: readonly UnmanagedVm[], { terminal }: Session): string => {
  if (vms.length === 0) return 'No unmanaged VMs found.\n';
  const table = formatTable<UnmanagedVm>(
    [
      { title: 'HOST', cell: ({ node }) => node },
      { title: 'ID', cell: ({ id }) => id },
      { title: 'NAME', cell: ({ name }) => name },
      { title: 'STATE', cell: ({ state }) => state },
      { title: 'REASON', cell: ({ reason }) => reason },
      { title: 'CPUS', cell: ({ cpus }) => String(cpus), align: 'right', isWideOnly: true },
      { title: 'MEMORY', cell: ({ memoryBytes }) => formatBytes(memoryBytes), align: 'right', isWideOnly: true },
      { title: 'NETWORKS', cell: ({ nics }) => nics.map(({ network }) => network).join(',') || '-', isWideOnly: true },
      { title: 'VOLUMES', cell: ({ volumes }) => volumes.join(',') || '-', isWideOnly: true },
    ],
    vms,
    terminal,
  );
  const reasons = [...new Set(vms.map(({ reason }) => reason))];
  return `${table}\n${reasons.map((reason) => `${reason}: ${UNMANAGED_REASON_TEXTS[reason]}\n`).join('')}`;
};

export const listUnmanagedVms = async (session: Session): Promise<void> => {
  const client = await session.connect();
  const list = await client.request(ListUnmanagedVmsOutputSchema, (api, callOptions) =>
    api.vms.listUnmanaged.query(undefined, callOptions),
  );
  printResult(session, list, () => formatUnmanagedVms(list.items, session));
};

const adoptCommand: CommandFactory = (run) =>
  defineCommand(
    'adopt',
    "Adopt an unmanaged VM into a project. The VM is not restarted. It is connected to the project's networks, and the project's members get access to it.",
    [`quorate vm unmanaged adopt ${EXAMPLE} --to-project shop --label tier=db`],
  )
    .argument(...NODE_ARGUMENT)
    .argument(...ID_ARGUMENT)
    .requiredOption('--to-project <project>', 'project that gets the VM')
    .option('--name <name>', 'name of the VM in that project (default: its name on the host)')
    .option(
      '--label <key=value>',
      'label of the VM, which selects its security groups; can be repeated',
      (value: string, before: readonly string[] = []) => [...before, value],
    )
    .option(...NIC_MAPPING_OPTION)
    .option('--no-wait', 'exit without waiting until the host has applied the change')
    .action(
      run((session, { toProject, name: newName, label, nic, wait }: AdoptOptions, [node = '', id = '']) => {
        const labels = label && applyLabelChanges({}, label);
        const request = { node, id, toProject, newName, labels, nics: nic?.map(parseNicMapping) };
        const input = validateInput(AdoptVmInputSchema, request, 'vm unmanaged adopt');
        return runChange(session, {
          wait,
          request: (api, callOptions) => api.vms.adoptUnmanaged.mutate(input, callOptions),
          formatSuccess: (change) => `Adopted VM ${change.name} on host ${node}.`,
        });
      }),
    );

const discardCommand: CommandFactory = (run) =>
  defineCommand(
    'discard',
    'Power off an unmanaged VM and remove it from its host. Its volumes stay in their storage pools.',
    [`quorate vm unmanaged discard ${EXAMPLE} --yes`],
  )
    .argument(...NODE_ARGUMENT)
    .argument(...ID_ARGUMENT)
    .option(...YES_OPTION)
    .action(
      run(async (session, { yes }: { readonly yes?: boolean }, [node = '', id = '']) => {
        const input = validateInput(DiscardVmInputSchema, { node, id, confirm: id }, 'vm unmanaged discard');
        if (!yes)
          await confirm(session, {
            expected: node,
            operation: `discarding VM ${id}`,
            action: 'power off this VM and remove it from this host',
            pastParticiple: 'discarded',
          });
        const client = await session.connect();
        const result = await client.request(DiscardVmOutputSchema, (api, callOptions) =>
          api.vms.discardUnmanaged.mutate(input, callOptions),
        );
        printResult(session, result, () => `Discarded VM ${id} from host ${node}. Its volumes were not deleted.\n`);
      }),
    );

/** The `quorate vm unmanaged` commands. */
export const vmUnmanagedCommand = defineCommandGroup(
  'unmanaged',
  'Adopt or discard VMs that a host has, but that the cluster does not adopt automatically. Requires the admin role.',
  [adoptCommand, discardCommand],
);
