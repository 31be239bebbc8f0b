// Implements `quorate host remove`, which removes a host with all of its roles.

import { HostRemovalPlanSchema, NamedHostSchema, RemoveHostOutputSchema } from '@quorate/core/api/hosts';
import { AppError } from '@quorate/core/errors/app-error';
import { REVOKE_EXPORT_NOTICE } from '@quorate/core/text/pool-access';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import type { Session } from '../session';
import type { CommandFactory } from '../usage/command-factory';
import { confirm, defineCommand, printResult, validateInput } from './command';
import { YES_OPTION } from './vm-task';

type Options = Partial<Record<'yes' | 'force' | 'dryRun', boolean>>;

const removeHost = async (session: Session, options: Options, [name = '']: readonly string[]): Promise<void> => {
  const { yes, force = false, dryRun } = options;
  validateInput(NamedHostSchema, { name }, 'host remove');
  const client = await session.connect();
  const plan = await client.request(HostRemovalPlanSchema, (api, call) => api.hosts.planRemoval.query({ name }, call));
  const { blockers, consequences, losses, needsForce } = plan;
  const text = [
    ...blockers.map((line) => `Blocker: ${line}`),
    ...losses.map((line) => `Loss: ${line}`),
    ...consequences,
  ]
    .map((line) => `- ${sanitizeLine(line)}\n`)
    .join('');
  if (dryRun) return printResult(session, plan, () => text || `${name} can be removed without a loss.\n`);
  if (blockers.length > 0)
    throw new AppError('NOT_SAFE', {
      message: `${name} cannot be removed. ${blockers.join(' ')}`,
      hint: `Move or delete what the host stores. "quorate host maintenance ${name} --vms-only" moves its VMs.`,
    });
  if (!force && (needsForce || losses.length > 0))
    throw new AppError('NOT_SAFE', {
      message: `removing ${name} is not safe. ${[...(needsForce ? consequences : []), ...losses].join(' ')}`,
      hint: `To accept this, add --force. To put another server in the place of a dead one, run "quorate host replace ${name}".`,
    });
  if (!session.isJson) session.terminal.out(text);
  if (!yes)
    await confirm(session, {
      expected: name,
      operation: `removing host ${name}`,
      action: `remove this host${losses.length > 0 ? ' and abandon its data' : ''}`,
      pastParticiple: 'removed',
    });
  // Only the risks that the plan has shown are accepted.
  const input = { name, force: needsForce, ...(losses.length > 0 && { confirm: name }) };
  const result = await client.request(RemoveHostOutputSchema, (api, call) => api.hosts.remove.mutate(input, call));
  const vms = result.removedVms.length === 0 ? '' : ` VMs removed from the cluster: ${result.removedVms.join(', ')}.`;
  printResult(session, result, () => `Removed host ${name}.${vms}\n${REVOKE_EXPORT_NOTICE}\n`);
};

export const hostRemoveCommand: CommandFactory = (run) =>
  defineCommand(
    'remove',
    'Remove a host from the cluster, and revoke its certificates. No files are deleted from the host.',
    ['quorate host remove n4 --dry-run', 'quorate host remove n4'],
  )
    .argument('<host>', 'name of the host')
    .option('--dry-run', 'show the effects without changing anything')
    .option(
      '--force',
      "accept a lower failure tolerance, and the loss of the host's data: its VMs are removed from the cluster, HA VMs are powered off, and its backups become inaccessible",
    )
    .option(...YES_OPTION)
    .action(run(removeHost));
