/** Rejects the data directories, backups, peers and packages of Quorate versions that are too old. */
import * as z from 'zod';
import { AppError } from '../errors/app-error';
import { tryOrNull } from '../errors/attempt';
import { compareNatural } from '../text/natural-order';

/** The oldest release series whose data this release reads. */
const OLDEST_SUPPORTED_SERIES = '0.5';
/** The oldest release series whose hosts can share a cluster with this release. */
const OLDEST_PEER_SERIES = '0.6';

/** The request header in which replicas and nodes send their Quorate version to a replica listener. */
export const VERSION_HEADER = 'quorate-version';

type VersionSource = {
  /** The start of the error message, up to the version, such as "this node runs". */
  readonly subject: string;
  readonly hint?: string;
  /** Set this for the version of a running host, as opposed to that of stored data. */
  readonly isPeer?: boolean;
};

/**
 * Checks the version of a peer or of stored data.
 *
 * @param version - Undefined if the source states no version, which only unsupported versions omit.
 * @returns An `UPGRADE_UNSUPPORTED` error, or null if the version is supported.
 */
export const checkVersion = (
  version: string | undefined,
  { subject, hint, isPeer }: VersionSource,
): AppError | null => {
  const oldest = isPeer ? OLDEST_PEER_SERIES : OLDEST_SUPPORTED_SERIES;
  if (version !== undefined && compareNatural(version, oldest) >= 0) return null;
  const found = version === undefined ? 'an older version of Quorate' : `Quorate ${version}`;
  return new AppError('UPGRADE_UNSUPPORTED', {
    message: `${subject} ${found}, but this release supports only Quorate ${oldest} and newer`,
    ...(hint === undefined ? {} : { hint }),
    data: { isFinal: true },
  });
};

/** Like `checkVersion`, but throws the error. */
export const requireSupportedVersion = (version: string | undefined, source: VersionSource): void => {
  const error = checkVersion(version, source);
  if (error !== null) throw error;
};

/** The fields that the identity file of a replica or a node has in every version. */
const AnyIdentitySchema = z.object({ clusterId: z.string(), quorateVersion: z.string().optional() });

/**
 * Checks the version that wrote the identity file of a replica or a node. An invalid file passes, because the code that
 * uses the file reports it with the right remedy.
 *
 * @param text - The content of the file.
 */
export const checkIdentityVersion = (text: string, source: VersionSource): AppError | null =>
  tryOrNull(() => checkVersion(AnyIdentitySchema.parse(JSON.parse(text)).quorateVersion, source));
