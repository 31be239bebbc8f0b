/** Names and folders of the places outside of the cluster where copies lie. */

const SCHEME = 's3:';

/** What makes two places one. */
export type BucketAddress = {
  readonly endpoint: string;
  readonly bucket: string /** With a slash at its end, or empty. */;
  readonly prefix: string;
};

/**
 * How the copies are listed that one lineage of a cluster has in a bucket, in the place of the name of a replica; no replica can be named so. "s3:acme@s3.example.com";
 * with the prefix "prod/" "s3:acme:prod@s3.example.com"; "…#g2-1f0a9c" for a later lineage than the first.
 */
export const placeOfBucket = ({ endpoint, bucket, prefix }: BucketAddress, lineage = ''): string => {
  const at = [bucket, ...prefix.split('/').filter((part) => part !== '')].join(':');
  return `${SCHEME}${at}@${new URL(endpoint).host}${lineage === '' ? '' : `#${lineage}`}`;
};

/** As versions before 0.2.1 had it: without saying where the bucket is. */
export const earlierPlaceOf = ({ bucket }: Pick<BucketAddress, 'bucket'>): string => `${SCHEME}${bucket}`;

/** Of every key of that lineage there. The first one has no folder of its own within that of the cluster: there copies have always been. */
export const folderIn = (
  { prefix }: Pick<BucketAddress, 'prefix'>,
  { clusterId, lineage }: { readonly clusterId: string; readonly lineage: string },
): string => `${prefix}${clusterId}/${lineage === '' ? '' : `${lineage}/`}`;

/** True for a place that is no replica. */
export const isOffSite = (place: string): boolean => place.startsWith(SCHEME);

/** Whoever has access to the one has it to the other: they differ in the lineage at most. */
export const isSameBucket = (one: string, other: string): boolean => one.split('#')[0] === other.split('#')[0];
