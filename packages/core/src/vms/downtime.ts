/**
 * How a migration, a drain or a rebalance treats a VM, and which of those methods need the user's consent. See
 * docs/guides/vm-migration.md.
 */
import * as z from 'zod';
import { AppError } from '../errors/app-error';

/** The methods that interrupt a guest, from the mildest to the most severe. */
const DOWNTIMES = ['pause', 'restart', 'stop'] as const;
export const DowntimeSchema = z.enum(DOWNTIMES);
export type Downtime = z.infer<typeof DowntimeSchema>;

/** Only a drain uses `stop`, `stay` and `leaving`. */
const MigrationMethodSchema = z.enum(['live', 'offline', ...DOWNTIMES, 'stay', 'leaving']);
export type MigrationMethod = z.infer<typeof MigrationMethodSchema>;

export const PlannedMigrationSchema = z.object({
  name: z.string(),
  from: z.string(),
  to: z.string().nullable().describe('The target node, or null if the VM is not migrated.'),
  method: MigrationMethodSchema.describe(
    '`live` keeps the guest running, and `offline` migrates a stopped VM. `pause`, `restart` and `stop` cause downtime. `stay` leaves the VM as it is, and `leaving` means that an earlier job migrates, stops or deletes the VM.',
  ),
  reason: z.string().nullable().describe('Why the VM gets this method. Null for an ordinary migration.'),
});
export type PlannedMigration = z.infer<typeof PlannedMigrationSchema>;

/** The user's consent to the downtime of one VM. It also covers a milder method. */
export const DowntimeConsentSchema = z.strictObject({ name: z.string().max(128), method: DowntimeSchema });
export type DowntimeConsent = z.infer<typeof DowntimeConsentSchema>;

const MAX_VMS_IN_ERROR = 10;
const EFFECTS = {
  live: 'is live-migrated',
  offline: 'is migrated while it is stopped',
  pause: 'is paused while its memory is copied',
  restart: 'is shut down and restarted',
  stop: 'is shut down and stays stopped',
  stay: 'stays on the host',
  leaving: 'is already leaving the host',
} as const satisfies Record<MigrationMethod, string>;

export const isDowntime = (method: MigrationMethod): method is Downtime => DowntimeSchema.safeParse(method).success;

/** Returns true if a method causes no downtime, or none that is more severe than `accepted`. */
export const isMethodAccepted = (method: MigrationMethod, accepted: Downtime | undefined): boolean =>
  !isDowntime(method) || (accepted !== undefined && DOWNTIMES.indexOf(method) <= DOWNTIMES.indexOf(accepted));

/** Returns the consent that one planned method needs, or undefined if the method causes no downtime. */
export const toDowntime = (method: MigrationMethod): Downtime | undefined => (isDowntime(method) ? method : undefined);

/** Returns the most severe downtime that a migration request accepts. */
export const getAcceptedDowntime = (request: {
  readonly acceptedDowntime?: Downtime | undefined;
  readonly allowDowntime?: boolean | undefined;
}): Downtime | undefined => request.acceptedDowntime ?? (request.allowDowntime ? 'restart' : undefined);

/** Returns the consent that a plan needs. */
export const listDowntime = (vms: readonly Pick<PlannedMigration, 'name' | 'method'>[]): DowntimeConsent[] =>
  vms.flatMap(({ name, method }) => (isDowntime(method) ? [{ name, method }] : []));

/** Returns the VMs of a plan whose downtime the user has not confirmed. */
export const listUnconfirmed = <Vm extends Pick<PlannedMigration, 'name' | 'method'>>(
  vms: readonly Vm[],
  confirmed: readonly DowntimeConsent[],
): Vm[] => {
  const accepted = new Map(confirmed.map(({ name, method }) => [name, method]));
  return vms.filter(({ name, method }) => !isMethodAccepted(method, accepted.get(name)));
};

/** Describes what happens to a VM, as a phrase that follows the VM's name. */
export const describePlannedMigration = ({ to, method, reason }: PlannedMigration): string =>
  `${EFFECTS[method]}${to === null ? '' : ` (target: ${to})`}${reason === null ? '' : `: ${reason}`}`;

/** Builds the error `DOWNTIME_NOT_ALLOWED` for VMs whose downtime the user has not confirmed. */
export const downtimeError = (vms: readonly Pick<PlannedMigration, 'name' | 'method' | 'reason'>[]): AppError => {
  const named = vms.slice(0, MAX_VMS_IN_ERROR);
  const problems = named.map(
    ({ name, method, reason }) => `VM ${name} cannot be live-migrated and requires a ${method}: ${reason}`,
  );
  if (vms.length > named.length) problems.push(`${vms.length - named.length} more VMs require downtime`);
  return new AppError('DOWNTIME_NOT_ALLOWED', { message: problems.join('; '), data: { vms: listDowntime(named) } });
};
