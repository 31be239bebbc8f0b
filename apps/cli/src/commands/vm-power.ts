/** Commands that change the power state of a VM. */
import { NamedVmSchema, RebootVmInputSchema, StopVmInputSchema } from '@quorate/core/api/vms';
import { parseDurationMs } from '@quorate/core/config/duration';
import { AppError } from '@quorate/core/errors/app-error';
import type { Session } from '../session';
import { type AddCommand, checkInput } from './command';
import { runTask, type TaskOptions, taskVerb } from './vm-task';

type ShutdownOptions = TaskOptions & { readonly timeout?: string; readonly force?: boolean };

const TIMEOUT = [
  '--timeout <duration>',
  'how long to wait for the guest to shut down, such as 30s (default: 2m)',
] as const;
const ON_TIMEOUT =
  'If the guest does not shut down before the timeout, the VM keeps running and the command exits with status 65.';

/** As in qm and incus, a number without a unit means seconds. Throws INVALID_INPUT. */
const timeoutOf = (text: string | undefined): string | undefined => {
  const duration = text !== undefined && /^\d+$/.test(text) ? `${text}s` : text;
  if (duration === undefined || parseDurationMs(duration) !== null) return duration;
  throw new AppError('INVALID_INPUT', {
    message: `invalid --timeout ${JSON.stringify(text)}`,
    hint: 'Use a whole number and a unit, such as 30s or 5m.',
  });
};

const simpleCommand =
  (action: 'start' | 'reset' | 'pause' | 'resume', description: string, result: string): AddCommand =>
  (run) =>
    taskVerb(action, description, [`quorate vm ${action} web1`]).action(
      run((session, { wait }: TaskOptions, [name = '']) => {
        const input = checkInput(NamedVmSchema, { name }, `vm ${action}`);
        return runTask(session, {
          wait,
          ask: (api, at) => api.vms[action].mutate(input, at),
          done: ({ node }) => `VM ${name} ${result} on node ${node}.`,
        });
      }),
    );

const stop = (session: Session, { wait, timeout, force }: ShutdownOptions, name: string): Promise<void> => {
  const input = checkInput(StopVmInputSchema, { name, wait: timeoutOf(timeout), force }, 'vm stop');
  return runTask(session, {
    wait,
    ask: (api, at) => api.vms.stop.mutate(input, at),
    done: () => `VM ${name} is stopped.`,
  });
};

const shutdownCommand: AddCommand = (run) =>
  taskVerb('shutdown', `Shut down a VM gracefully (ACPI). ${ON_TIMEOUT}`, [
    'quorate vm shutdown web1',
    'quorate vm shutdown web1 --timeout 5m',
  ])
    .option(...TIMEOUT)
    .action(run((session, options: ShutdownOptions, [name = '']) => stop(session, options, name)));

const poweroffCommand: AddCommand = (run) =>
  taskVerb(
    'poweroff',
    'Power off a VM immediately, without shutting down the guest. Unsaved data in the guest is lost.',
    ['quorate vm poweroff web1'],
  ).action(run((session, { wait }: TaskOptions, [name = '']) => stop(session, { wait, force: true }, name)));

const stopCommand: AddCommand = (run) =>
  taskVerb('stop', `Shut down a VM gracefully (ACPI), or power it off with --force. ${ON_TIMEOUT}`, [
    'quorate vm stop web1',
    'quorate vm stop web1 --force',
    'quorate vm stop web1 --timeout 30s --force       # power off if the guest is still running after 30 seconds',
  ])
    .option(...TIMEOUT)
    .option('--force', 'power off the VM immediately, or after --timeout if you specify a timeout')
    .action(run((session, options: ShutdownOptions, [name = '']) => stop(session, options, name)));

const rebootCommand: AddCommand = (run) =>
  taskVerb(
    'reboot',
    `Shut down a VM gracefully (ACPI) and start it again. Pending configuration changes take effect. ${ON_TIMEOUT}`,
    ['quorate vm reboot web1', 'quorate vm reboot web1 --timeout 5m'],
  )
    .alias('restart')
    .option(...TIMEOUT)
    .action(
      run((session, { wait, timeout }: ShutdownOptions, [name = '']) => {
        const input = checkInput(RebootVmInputSchema, { name, wait: timeoutOf(timeout) }, 'vm reboot');
        return runTask(session, {
          wait,
          ask: (api, at) => api.vms.reboot.mutate(input, at),
          done: ({ node }) => `VM ${name} was rebooted on node ${node}.`,
        });
      }),
    );

/** In the order of the help. */
export const POWER_COMMANDS: readonly AddCommand[] = [
  simpleCommand('start', 'Start a VM.', 'is running'),
  stopCommand,
  shutdownCommand,
  poweroffCommand,
  rebootCommand,
  simpleCommand(
    'reset',
    'Reset a VM immediately, without shutting down the guest. Unsaved data in the guest is lost.',
    'was reset',
  ),
  simpleCommand('pause', 'Pause a VM. The VM keeps its memory allocated while it is paused.', 'is paused'),
  simpleCommand(
    'resume',
    'Resume a paused VM. This command also resumes a VM that was paused because its storage pool was full.',
    'is running',
  ),
];
