/** Commands that change the power state of a VM. */

import { NamedVmSchema, RebootVmInputSchema, StartVmInputSchema, StopVmInputSchema } from '@quorate/core/api/vms';
import { AppError } from '@quorate/core/errors/app-error';
import { parseDurationMs } from '@quorate/core/text/duration';
import { SHUTDOWN_TIMEOUT_MS } from '@quorate/core/vms/local-calls';
import { Option } from 'commander';
import type { Session } from '../session';
import type { CommandFactory } from '../usage/command-factory';
import { validateInput } from './command';
import type { LocalOption } from './local-read';
import { defineVmChangeCommand, runChange } from './vm-change';
import { LOCAL_AGENT_OPTION, stopLocalVm, usesLocalAgent } from './vm-local';
import { forEachVm } from './vm-selection';
import { defineVmTaskCommand, runTask, type TaskOptions } from './vm-task';

type ShutdownOptions = TaskOptions & LocalOption & { readonly timeout?: string; readonly force?: boolean };

const TIMEOUT_OPTION = [
  '--timeout <duration>',
  'how long to wait for the guest to shut down, such as 30s (default: 2m)',
] as const;
const TIMEOUT_HELP =
  'If the guest does not shut down before the timeout, the VM keeps running and the command exits with status 65.';

/**
 * Validates `--timeout`. As in Proxmox's qm and in Incus, a number without a unit means seconds.
 * @throws AppError `INVALID_INPUT` if the value is not a duration.
 */
const parseTimeout = (text: string | undefined): string | undefined => {
  const duration = text !== undefined && /^\d+$/.test(text) ? `${text}s` : text;
  if (duration === undefined || parseDurationMs(duration) !== null) return duration;
  throw new AppError('INVALID_INPUT', {
    message: `invalid --timeout ${JSON.stringify(text)}`,
    hint: 'Use a whole number and a unit, such as 30s or 5m.',
  });
};

const simpleCommand =
  (action: 'pause' | 'resume', description: string, result: string): CommandFactory =>
  (run) =>
    defineVmTaskCommand(action, description, [`quorate vm ${action} web1`]).action(
      run((session, { wait }: TaskOptions, [name = '']) => {
        const input = validateInput(NamedVmSchema, { name }, `vm ${action}`);
        return runTask(session, {
          wait,
          request: (api, callOptions) => api.vms[action].mutate(input, callOptions),
          formatSuccess: ({ node }) => `VM ${name} ${result} on host ${node}.`,
        });
      }),
    );

const startCommand: CommandFactory = (run) =>
  defineVmChangeCommand('start', 'Start a VM.', [
    'quorate vm start web1 web2',
    'quorate vm start --selector env=test',
    'quorate vm start web1 --boot-iso rescue',
  ])
    .option('--boot-iso <image>', 'boot from this ISO image until the VM is stopped')
    .action(
      run((session, { wait, bootIso }: TaskOptions & { readonly bootIso?: string }, [name = '']) => {
        const input = validateInput(StartVmInputSchema, { name, bootIso }, 'vm start');
        return runChange(session, {
          wait,
          request: (api, callOptions) => api.vms.start.mutate(input, callOptions),
          formatSuccess: ({ node }) => `VM ${name} is running on host ${node}.`,
        });
      }),
    );

const stopVm = async (
  session: Session,
  { wait, timeout, force, local }: ShutdownOptions,
  name: string,
): Promise<void> => {
  const input = validateInput(StopVmInputSchema, { name, wait: parseTimeout(timeout), force }, 'vm stop');
  if (await usesLocalAgent(session, `vm stop ${name}${force ? ' --force' : ''}`, { local, needsCluster: !wait })) {
    const waitMs = StopVmInputSchema.parse(input).wait ?? (force ? 0 : SHUTDOWN_TIMEOUT_MS);
    return stopLocalVm(session, name, { waitMs, isForced: force === true });
  }
  return runChange(session, {
    wait,
    request: (api, callOptions) => api.vms.stop.mutate(input, callOptions),
    formatSuccess: () => `VM ${name} is stopped.`,
  });
};

const stopCommand: CommandFactory = (run) =>
  defineVmChangeCommand('stop', `Shut down a VM gracefully (ACPI), or power it off with --force. ${TIMEOUT_HELP}`, [
    'quorate vm stop web1',
    'quorate vm stop web1 --force',
    'quorate vm stop web1 --timeout 30s --force       # power off if the guest is still running after 30 seconds',
  ])
    .alias('shutdown')
    .option(...TIMEOUT_OPTION)
    .option('--force', 'power off the VM immediately, or after --timeout; unsaved data in the guest is lost')
    .option(...LOCAL_AGENT_OPTION)
    .action(run((session, options: ShutdownOptions, [name = '']) => stopVm(session, options, name)));

const rebootCommand: CommandFactory = (run) =>
  defineVmTaskCommand(
    'reboot',
    `Shut down a VM gracefully (ACPI) and start it again. Pending configuration changes take effect. ${TIMEOUT_HELP}`,
    ['quorate vm reboot web1', 'quorate vm reboot web1 --timeout 5m'],
  )
    .alias('restart')
    .option(...TIMEOUT_OPTION)
    .addOption(
      new Option(
        '--force',
        'reset the VM without a shutdown; unsaved data is lost, and pending changes stay pending',
      ).conflicts('timeout'),
    )
    .action(
      run((session, { wait, timeout, force }: ShutdownOptions, [name = '']) => {
        const input = validateInput(RebootVmInputSchema, { name, wait: parseTimeout(timeout) }, 'vm reboot');
        return runTask(session, {
          wait,
          request: (api, callOptions) =>
            force ? api.vms.reset.mutate({ name }, callOptions) : api.vms.reboot.mutate(input, callOptions),
          formatSuccess: ({ node }) => `VM ${name} was ${force ? 'reset' : 'rebooted'} on host ${node}.`,
        });
      }),
    );

export const vmStartCommand = forEachVm(startCommand);
export const vmStopCommand = forEachVm(stopCommand);
/** VMs that serve the same purpose are not down at the same time. */
export const vmRebootCommand = forEachVm(rebootCommand, { isSequential: true });
export const vmPauseCommand = forEachVm(
  simpleCommand('pause', 'Pause a VM. The VM keeps its memory allocated while it is paused.', 'is paused'),
);
export const vmResumeCommand = forEachVm(
  simpleCommand(
    'resume',
    'Resume a paused VM. This command also resumes a VM that was paused because its storage pool was full.',
    'is running',
  ),
);
