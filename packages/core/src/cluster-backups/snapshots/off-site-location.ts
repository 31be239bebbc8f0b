/**
 * Builds the location names and folders of backups in an object store. A location name (stored as `place`) stands in
 * for a replica name in the catalog. A lineage is a branch of a cluster's history that has its own folder.
 */

const SCHEME = 's3:';

/** The settings that identify an object store location. */
export type BucketAddress = {
  readonly endpoint: string;
  readonly bucket: string;
  /** The key prefix. It is empty or ends with a slash. */
  readonly prefix: string;
};

/**
 * Returns the name under which the catalog lists a lineage's copies in a bucket. It is never a valid replica name.
 *
 * Examples: "s3:acme@s3.example.com", "s3:acme:prod@s3.example.com" with the prefix "prod/", and "…#g2-1f0a9c" for any
 * lineage but the first.
 */
export const formatBucketLocation = ({ endpoint, bucket, prefix }: BucketAddress, lineage = ''): string => {
  const path = [bucket, ...prefix.split('/').filter((part) => part !== '')].join(':');
  return `${SCHEME}${path}@${new URL(endpoint).host}${lineage === '' ? '' : `#${lineage}`}`;
};

/** Returns the key prefix of a lineage. The first lineage uses the cluster's folder itself. */
export const getLineageFolder = (
  { prefix }: Pick<BucketAddress, 'prefix'>,
  { clusterId, lineage }: { readonly clusterId: string; readonly lineage: string },
): string => `${prefix}${clusterId}/${lineage === '' ? '' : `${lineage}/`}`;

/** Returns the folders with a cluster's objects of all lineages: cluster backups, continuous backup and VM backups. */
export const listClusterFolders = ({ prefix }: Pick<BucketAddress, 'prefix'>, clusterId: string): string[] =>
  ['/', '.changes/', '.vms/'].map((suffix) => prefix + clusterId + suffix);

/** Returns whether a change of the policy sets up an object store, or selects another bucket or prefix. */
export const isNewBucket = (
  next: (Omit<BucketAddress, 'prefix'> & { readonly prefix?: string | undefined }) | null | undefined,
  current: BucketAddress | null,
): boolean =>
  next != null &&
  (next.endpoint !== current?.endpoint || next.bucket !== current?.bucket || (next.prefix ?? '') !== current?.prefix);

/** Returns whether a catalog location is an object store rather than a replica. */
export const isOffSite = (location: string): boolean => location.startsWith(SCHEME);

/** Returns the lineage in a location name from `formatBucketLocation`. */
export const getLocationLineage = (location: string): string => /#([a-z0-9-]+)$/.exec(location)?.[1] ?? '';

/** Returns whether two locations differ at most in their lineage, so that access to one implies access to the other. */
export const isSameBucket = (a: string, b: string): boolean => a.split('#')[0] === b.split('#')[0];
