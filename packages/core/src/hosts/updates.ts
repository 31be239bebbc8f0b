/** The pending updates of a host's operating system, and the operations that install them. */
import { z } from 'zod';
import { HostTextSchema, hostCall } from './call';

export const MAX_LISTED_PACKAGES = 2_000;
export const MAX_UPDATE_LOG_LENGTH = 16_384;

export const HostUpdatesSchema = z.object({
  readOnlyReason: HostTextSchema.nullable().describe('Why Quorate cannot update this host, or null if it can.'),
  checkedAt: z.iso.datetime().nullable().describe('When Quorate last refreshed the package lists.'),
  checkError: HostTextSchema.nullable().describe('Why the latest refresh of the package lists has failed, or null.'),
  isBusy: z.boolean().describe('True while Quorate runs apt on the host.'),
  pending: z.number().int().min(0),
  security: z.number().int().min(0).describe('How many of the pending updates come from a security repository.'),
  rebootReason: HostTextSchema.nullable().describe('Why the host requires a reboot, or null if it does not.'),
});
export type HostUpdates = z.infer<typeof HostUpdatesSchema>;

export const PackageUpdateSchema = z.object({
  name: HostTextSchema,
  installedVersion: HostTextSchema.nullable().describe('Null for a new package that another update requires.'),
  newVersion: HostTextSchema,
  isSecurity: z.boolean(),
});
export type PackageUpdate = z.infer<typeof PackageUpdateSchema>;

/** `refresh` updates the package lists, `download` also fetches the packages, and `install` installs them.
 * `install-ceph` and `install-ceph-client` install Ceph from the host's package sources. */
const UpdateActionSchema = z.enum(['refresh', 'download', 'install', 'install-ceph', 'install-ceph-client']);
export type UpdateAction = z.infer<typeof UpdateActionSchema>;

export const UpdateRunSchema = z.object({
  /** `waiting` means that another run is in progress, and that this one has not started. */
  state: z.enum(['waiting', 'running', 'succeeded', 'failed']),
  /** The end of apt's output. */
  log: z.string().max(MAX_UPDATE_LOG_LENGTH),
});
export type UpdateRun = z.infer<typeof UpdateRunSchema>;

export const updateCalls = {
  listUpdates: hostCall(
    z.strictObject({}),
    z.object({ packages: z.array(PackageUpdateSchema).max(MAX_LISTED_PACKAGES) }),
    60_000,
  ),
  /** Starts the run with this ID unless it exists, and returns its state. A run survives a restart of the service. */
  runUpdate: hostCall(
    z.strictObject({ id: z.string().regex(/^[a-z0-9][a-z0-9-]{0,63}$/), action: UpdateActionSchema }),
    UpdateRunSchema,
  ),
};

/** Summarizes a host's updates for a table, such as "12 pending (3 security), reboot required". */
export const describeUpdates = (updates: HostUpdates): string => {
  const { pending, security } = updates;
  const problems = `${updates.checkError ? ', last check failed' : ''}${updates.rebootReason ? ', reboot required' : ''}`;
  if (updates.isBusy) return 'apt is running';
  if (pending > 0) return `${pending} pending${security > 0 ? ` (${security} security)` : ''}${problems}`;
  if (updates.readOnlyReason !== null || updates.checkError !== null) return `unknown${problems}`;
  return `${updates.checkedAt === null ? 'not checked yet' : 'up to date'}${problems}`;
};
