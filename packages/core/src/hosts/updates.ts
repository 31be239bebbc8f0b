/** The pending updates of a host's operating system, and the operations that install them. */
import * as z from 'zod';
import { compareNatural } from '../text/natural-order';
import { HostTextSchema, hostCall } from './call';

export const MAX_LISTED_PACKAGES = 2_000;
export const MAX_UPDATE_LOG_LENGTH = 16_384;

/** The version is an argument of apt, which gives a meaning to many other characters. */
export const ReleaseVersionSchema = z.string().regex(/^\d{1,5}\.\d{1,5}\.\d{1,5}$/);

export const OfferedReleaseSchema = z.object({
  version: ReleaseVersionSchema,
  isInstalled: z.boolean().describe("True if all of Quorate's packages on the host are installed in this version."),
  upgradesFrom: HostTextSchema.describe('The oldest version of Quorate that can be upgraded to this release.'),
  etcdVersion: HostTextSchema.nullable().describe(
    'The etcd in `quorate-runtime`, or null if the host lacks that package.',
  ),
});
export type OfferedRelease = z.infer<typeof OfferedReleaseSchema>;

export const HostUpdatesSchema = z.object({
  readOnlyReason: HostTextSchema.nullable().describe('Why Quorate cannot update this host, or null if it can.'),
  checkedAt: z.iso.datetime().nullable().describe('When Quorate last refreshed the package lists.'),
  checkError: HostTextSchema.nullable().describe('Why the latest refresh of the package lists has failed, or null.'),
  isBusy: z.boolean().describe('True while Quorate runs apt on the host.'),
  pending: z.number().int().min(0),
  security: z.number().int().min(0).describe('How many of the pending updates come from a security repository.'),
  keptBack: z
    .object({ total: z.number().int().min(0), security: z.number().int().min(0) })
    .optional()
    .describe('How many other packages have a newer version that an update does not install. Absent if none has.'),
  staleReason: HostTextSchema.optional().describe('Why the package lists may lack updates. Absent if they are recent.'),
  rebootReason: HostTextSchema.nullable().describe('Why the host requires a reboot, or null if it does not.'),
  release: OfferedReleaseSchema.optional().describe(
    "The Quorate release that apt offers. Absent unless apt offers one version for all of Quorate's packages on the host.",
  ),
});
export type HostUpdates = z.infer<typeof HostUpdatesSchema>;

const KeptBackSchema = z.object({
  reason: z.enum(['held', 'pinned', 'phased', 'conflict', 'dependency', 'unknown']),
  detail: HostTextSchema.optional().describe('The packages that would be removed, or the unmet dependency.'),
});
export type KeptBack = z.infer<typeof KeptBackSchema>;

const KEPT_BACK_REASONS = {
  held: 'held with apt-mark',
  pinned: "pinned by apt's preferences or default release",
  phased: 'phased update',
  conflict: 'conflict',
  dependency: 'unmet dependency',
  unknown: 'unknown reason',
} satisfies Record<KeptBack['reason'], string>;

export const PackageUpdateSchema = z.object({
  name: HostTextSchema,
  installedVersion: HostTextSchema.nullable().describe('Null for a new package that another update requires.'),
  newVersion: HostTextSchema,
  isSecurity: z.boolean(),
  keptBack: KeptBackSchema.optional().describe('Why an update does not install this version. Absent if it does.'),
});
export type PackageUpdate = z.infer<typeof PackageUpdateSchema>;

/** `refresh` updates the package lists, `download` also fetches the packages, and `install` installs them.
 * `install-ceph` and `install-ceph-client` install Ceph from the host's package sources. */
const UpdateActionSchema = z.enum(['refresh', 'download', 'install', 'install-ceph', 'install-ceph-client']);
export type UpdateAction = z.infer<typeof UpdateActionSchema>;

const RunIdSchema = z.string().regex(/^[a-z0-9][a-z0-9-]{0,63}$/);
const UpdateRequestSchema = z.discriminatedUnion('action', [
  z.strictObject({ id: RunIdSchema, action: UpdateActionSchema }),
  // The host decides which packages it installs, and from which source.
  z.strictObject({ id: RunIdSchema, action: z.literal('install-quorate'), version: ReleaseVersionSchema }),
]);
export type UpdateRequest = z.infer<typeof UpdateRequestSchema>;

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
  runUpdate: hostCall(UpdateRequestSchema, UpdateRunSchema),
};

/** Returns true if the host has not installed the release that apt offers, or still runs an older version. */
export const hasPendingRelease = ({ release }: HostUpdates, runningVersion: string | null): boolean =>
  release !== undefined &&
  (!release.isInstalled || (runningVersion !== null && compareNatural(runningVersion, release.version) < 0));

/** Says whether an update installs a package, such as "pending" or "kept back: held with apt-mark". */
export const describePackageState = ({ keptBack }: PackageUpdate): string => {
  if (keptBack === undefined) return 'pending';
  return `kept back: ${KEPT_BACK_REASONS[keptBack.reason]}${keptBack.detail ? ` (${keptBack.detail})` : ''}`;
};

/** Returns a sentence for each reason why a host is not up to date even after its pending updates were installed. */
export const listUpdateGaps = ({ checkError, staleReason, keptBack }: HostUpdates): string[] => [
  ...(checkError === null ? [] : [`Updates may be missing, because a package source failed: ${checkError}`]),
  ...(staleReason ? [`Updates may be missing: ${staleReason}.`] : []),
  ...(keptBack ? [`Updates: ${formatCount(keptBack, 'kept back')}. The host's list of updates shows why.`] : []),
];

/**
 * Summarizes a host's updates for a table, such as "12 pending (3 security), reboot required".
 *
 * @param runningVersion - The version of Quorate that runs on the host, or null if it is unknown.
 */
export const describeUpdates = (updates: HostUpdates, runningVersion: string | null): string => {
  const { checkError, isBusy, rebootReason, release, staleReason } = updates;
  if (isBusy) return 'apt is running';
  const runsOtherVersion = release?.isInstalled && runningVersion !== null && runningVersion !== release.version;
  return [
    describePending(updates, runningVersion),
    ...(checkError ? ['last check failed'] : []),
    ...(staleReason ? [staleReason] : []),
    ...(rebootReason ? ['reboot required'] : []),
    ...(release?.isInstalled === false ? [`Quorate ${release.version} available`] : []),
    ...(runsOtherVersion ? [`Quorate ${release.version} installed but ${runningVersion} running`] : []),
  ].join(', ');
};

const formatCount = ({ total, security }: NonNullable<HostUpdates['keptBack']>, state: string): string =>
  `${total} ${state}${security > 0 ? ` (${security} security)` : ''}`;

const describePending = (updates: HostUpdates, runningVersion: string | null): string => {
  const { pending, security, keptBack, readOnlyReason, checkError, checkedAt, release, staleReason } = updates;
  const counts = [
    ...(pending > 0 ? [formatCount({ total: pending, security }, 'pending')] : []),
    ...(keptBack ? [formatCount(keptBack, 'kept back')] : []),
  ];
  if (counts.length > 0) return counts.join(', ');
  if (readOnlyReason !== null || checkError !== null || staleReason !== undefined) return 'unknown';
  if (checkedAt === null) return 'not checked yet';
  const runsRelease = release === undefined || (release.isInstalled && runningVersion === release.version);
  return runsRelease ? 'up to date' : 'no system updates';
};
