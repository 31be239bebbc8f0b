/** Describes the plan of the action Protect for the CLI and the dashboard. */
import type { PlannedProtection } from '../api/vm-protection';
import { capitalize, formatBytes } from '../text/format';
import { type DowntimeConsent, listDowntime } from '../vms/downtime';

/** A live migration is not possible within one host, and any other running VM also prefers another host. */
const MOVE_EFFECTS: Readonly<Record<string, string>> = {
  live: ' and the running VM to another host',
  pause: ' with a pause (the host may change)',
  restart: ' with a restart (the host may change)',
};
const STATE_TEXTS = { done: 'Already on', skipped: 'Skipped', blocked: 'Not possible', planned: '' } as const;

export const describePlannedHa = ({ ha: { state, move } }: PlannedProtection): string => {
  const steps = [
    move && `move ${formatBytes(move.sizeBytes)} to ${move.pool}${MOVE_EFFECTS[move.method] ?? ''}`,
    state === 'planned' && 'enable HA',
  ];
  return capitalize(steps.filter(Boolean).join(', then ')) || STATE_TEXTS[state];
};

export const describePlannedBackup = ({ backup: { state, policy, isDue } }: PlannedProtection): string =>
  capitalize([policy && `add to policy ${policy}`, isDue && 'back up now'].filter(Boolean).join(', ')) ||
  STATE_TEXTS[state];

/** Returns true if the plan changes the VM. */
export const hasPlannedChange = ({ ha, backup }: PlannedProtection): boolean =>
  ha.move !== null || ha.state === 'planned' || backup.state === 'planned';

/** Returns the consent that the moves of a plan need. */
export const listProtectionDowntime = (vms: readonly PlannedProtection[]): DowntimeConsent[] =>
  listDowntime(vms.flatMap(({ name, ha: { move } }) => (move === null ? [] : { name, method: move.method })));

/** Returns the plan of a VM whose downtime is not accepted. It stays in its pool, and gets only backups. */
export const withoutDowntime = (vm: PlannedProtection): PlannedProtection => {
  const { move } = vm.ha;
  if (move === null || listProtectionDowntime([vm]).length === 0) return vm;
  const message = `the move requires a ${move.method}, because ${move.reason}`;
  const problem = { reason: 'other', message, hint: 'Accept the downtime, or stop the VM first.' } as const;
  return { ...vm, ha: { state: 'blocked', move: null, problem } };
};

export const describeNewPolicy = (name: string): string => `The new backup policy ${name} runs every day at 03:00.`;

/** Returns one sentence for each part that the VM does not get. */
export const listProtectionProblems = ({ name, ha, backup }: PlannedProtection): string[] => [
  ...(ha.problem ? [`${name} gets no HA: ${ha.problem.message}.`] : []),
  ...(backup.problem ? [`${name} gets no safe backup: ${backup.problem.message}.`] : []),
];
