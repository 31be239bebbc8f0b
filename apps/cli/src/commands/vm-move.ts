// Implements `quorate vm rename` and `quorate vm move`.

import {
  PlanVmMoveInputSchema,
  RenameVmInputSchema,
  type VmMovePlan,
  VmMovePlanSchema,
} from '@quorate/core/api/vm-move';
import { describeVmMove } from '@quorate/core/descriptions/vm-move';
import { AppError } from '@quorate/core/errors/app-error';
import { isErrorCode } from '@quorate/core/errors/codes';
import { formatChecks } from '@quorate/kit/terminal/check-text';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import type { CommandFactory } from '../usage/command-factory';
import { confirm, printResult, validateInput } from './command';
import { defineVmChangeCommand, runChange } from './vm-change';
import { type TaskOptions, YES_OPTION } from './vm-task';

type MoveOptions = TaskOptions & {
  readonly toProject: string;
  readonly name?: string;
  readonly nic?: readonly string[];
  readonly dryRun?: boolean;
  readonly yes?: boolean;
};

/** The `quorate vm rename` command. */
export const vmRenameCommand: CommandFactory = (run) =>
  defineVmChangeCommand(
    'rename',
    'Rename a running or stopped VM. The VM keeps its ID, addresses and backups. Its DNS name changes, but the host name in the guest does not.',
    ['quorate vm rename web1 shop-web'],
  )
    .argument('<new-name>', 'new name of the VM')
    .action(
      run((session, { wait }: TaskOptions, [name = '', newName = '']) => {
        const input = validateInput(RenameVmInputSchema, { name, newName }, 'vm rename');
        return runChange(session, {
          wait,
          request: (api, callOptions) => api.vms.rename.mutate(input, callOptions),
          formatSuccess: (change) => `Renamed VM ${name} to ${change.name}.`,
        });
      }),
    );

export const NIC_MAPPING_OPTION = [
  '--nic <slot=network>',
  'new network of the NIC in this slot; repeat the option for each NIC (default: the network with the same name)',
  (value: string, before: readonly string[] = []) => [...before, value],
] as const;

/** Parses a value of `NIC_MAPPING_OPTION`. Throws `INVALID_INPUT`. */
export const parseNicMapping = (text: string) => {
  const [, slot, network] = /^(\d+)=(.+)$/.exec(text) ?? [];
  if (network !== undefined) return { slot: Number(slot), network };
  throw new AppError('INVALID_INPUT', {
    message: `invalid --nic ${JSON.stringify(text)}`,
    hint: 'Use SLOT=NETWORK, such as 0=default.',
  });
};

const formatPlan = (plan: VmMovePlan): string => {
  const heading = `Move VM ${plan.name} from project ${plan.fromProject} to project ${plan.toProject} as ${plan.newName}`;
  const lines = describeVmMove(plan).flatMap(({ title, lines: all }) => [
    '',
    `${title}:`,
    ...all.map((line) => `  ${sanitizeLine(line)}`),
  ]);
  const blockers = plan.blockers.length === 0 ? '' : `\nBlockers:\n${formatChecks(plan.blockers)}`;
  return `${[heading, ...lines].join('\n')}\n${blockers}`;
};

const requireNoBlockers = ({ blockers: [first] }: VmMovePlan): void => {
  if (first === undefined) return;
  throw new AppError(isErrorCode(first.id) ? first.id : 'CONFLICT', {
    message: first.detail,
    hint: first.fix ?? undefined,
  });
};

/** The `quorate vm move` command. */
export const vmMoveCommand: CommandFactory = (run) =>
  defineVmChangeCommand(
    'move',
    'Move a stopped VM to another project, after a preview of the effects on its networks, quota and backups. Requires the admin role. To change the host or the storage pool, use "quorate vm migrate".',
    [
      'quorate vm move web1 --to-project shop --dry-run',
      'quorate vm move web1 --to-project shop',
      'quorate vm move db.blog --to-project shop --name blog-db --nic 1=backend --yes',
    ],
  )
    .requiredOption('--to-project <project>', 'project to which the VM is moved')
    .option('--name <name>', 'name of the VM in that project (default: its current name)')
    .option(...NIC_MAPPING_OPTION)
    .option('--dry-run', 'show the preview without moving the VM, and fail if the move is blocked')
    .option(...YES_OPTION)
    .action(
      run(async (session, { toProject, name: newName, nic, dryRun, yes, wait }: MoveOptions, [name = '']) => {
        const request = { name, toProject, newName, nics: nic?.map(parseNicMapping) };
        const input = validateInput(PlanVmMoveInputSchema, request, 'vm move');
        const client = await session.connect();
        const plan = await client.request(VmMovePlanSchema, (api, callOptions) =>
          api.vms.planMove.query(input, callOptions),
        );
        if (dryRun) printResult(session, plan, () => formatPlan(plan));
        else if (!session.isJson) session.terminal.err(formatPlan(plan));
        requireNoBlockers(plan);
        if (dryRun) return;
        if (!yes)
          await confirm(session, {
            expected: name,
            operation: `moving VM ${name}`,
            action: `move this VM to project ${toProject}`,
            pastParticiple: 'moved',
          });
        // The version ensures that the confirmation applies to the VM as the preview has shown it.
        const confirmed = { ...input, resourceVersion: plan.resourceVersion };
        await runChange(session, {
          wait,
          request: (api, callOptions) => api.vms.move.mutate(confirmed, callOptions),
          formatSuccess: (change) => `Moved VM ${name} to project ${toProject} as ${change.name}.`,
        });
      }),
    );
