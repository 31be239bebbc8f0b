/**
 * Finds the base images of an image. Records do not list them, because a list would be wrong after a disk was replaced
 * or a pool was not mounted. The nodes are asked instead.
 */

import type { PublishedFacts } from '@quorate/core/health/catalog';
import { volumeCalls } from '@quorate/core/storage/pool-calls';
import { getPoolCapabilities } from '@quorate/core/storage/pool-types';
import { withTimeout } from '@quorate/kit/abort';
import { type Directory, getDirectories, listPools, type PoolsDeps, queryDirectory } from './deps';
import { baseImageVolume, type ReadyImage, toReadyImage } from './ready-image';
import type { NodeVolume } from './volume-transfer';

/** A directory in which a base image may be stored. `node` is null for the directory of a shared pool. */
export type PoolDirectory = { readonly pool: string; readonly node: string | null };
/** `copy` is null if the directory has no base image, and undefined if none of its nodes responded. */
type Lookup = PoolDirectory & Pick<Directory, 'via'> & { readonly copy: NodeVolume | null | undefined };

const LOOKUP_TIMEOUT_MS = 5_000;
const CONCURRENT_LOOKUPS = 16;

/** Looks for an image in the selected directories, in batches, so that a caller can stop at the first copy. */
export const lookUpCopies = async function* (
  deps: PoolsDeps,
  { image, isSelected }: { image: ReadyImage; isSelected: (place: Directory & PoolDirectory) => boolean },
  signal: AbortSignal,
): AsyncGenerator<Lookup> {
  const directories = (await listPools(deps, signal))
    // In any other pool, a base image has been converted, so it cannot be verified and is not a source for copies.
    .filter(({ place }) => getPoolCapabilities(place).storesFiles)
    .flatMap((pool) =>
      getDirectories(pool).map((directory) => ({ ...directory, pool: pool.place.name, at: pool.place })),
    )
    .filter(isSelected);
  const lookUp = async (directory: (typeof directories)[number]): Promise<Lookup> => {
    const volume = baseImageVolume(image, directory.at);
    const copy = await queryDirectory(deps, directory, async (node) => {
      const options = { signal: withTimeout(signal, LOOKUP_TIMEOUT_MS) };
      const { sizeBytes } = await deps.links.call({ node, call: volumeCalls.inspect }, { volume }, options);
      return sizeBytes === null ? null : { node, volume };
    }).catch(() => undefined);
    signal.throwIfAborted();
    return { pool: directory.pool, node: directory.node, via: directory.via, copy };
  };
  for (let start = 0; start < directories.length; start += CONCURRENT_LOOKUPS)
    yield* await Promise.all(directories.slice(start, start + CONCURRENT_LOOKUPS).map(lookUp));
};

/**
 * Returns the names of the images whose last copy would be lost if the cluster lost the given directories. An image
 * with a replicated file is never lost. An image from a URL can be, because the server may no longer have that file.
 */
export const findImagesOnlyIn = async (
  deps: PoolsDeps,
  isRemoved: (directory: PoolDirectory & Pick<Directory, 'via'>) => boolean,
  signal: AbortSignal,
): Promise<string[]> => {
  const hasCopy = async (image: ReadyImage, inRemoved: boolean): Promise<boolean> => {
    const isSelected = (directory: Directory & PoolDirectory) => isRemoved(directory) === inRemoved;
    // A directory that cannot be read may have the last copy, but cannot be relied on to have another one.
    for await (const { copy } of lookUpCopies(deps, { image, isSelected }, signal))
      if (inRemoved ? copy !== null : copy) return true;
    return false;
  };
  const images = (await deps.store.images.read(signal))
    .all()
    .flatMap(({ value }) => (value.phase === 'ready' && value.file === null ? (toReadyImage(value) ?? []) : []));
  const names = await Promise.all(
    images.map(async (image) => ((await hasCopy(image, true)) && !(await hasCopy(image, false)) ? [image.name] : [])),
  );
  return names.flat();
};

/**
 * Creates the function that finds the images without a reachable copy, for the health check `IMAGE_UNAVAILABLE`. It
 * looks first where it last found an image. An image is reported when two consecutive calls find no copy, because a
 * replica that has just started is not yet connected to all nodes. An image with a replicated file is never reported.
 */
export const createUnavailableImageFinder = (deps: PoolsDeps) => {
  /** Where each image was last found, or null if it was not found. */
  let lastFound = new Map<string, PoolDirectory | null>();
  const search = async (image: ReadyImage, signal: AbortSignal) => {
    const last = lastFound.get(image.name);
    const isLast = ({ pool, node }: PoolDirectory) => pool === last?.pool && node === last.node;
    const silentHosts = new Set<string>();
    for (const isSelected of [isLast, (directory: PoolDirectory) => !isLast(directory)])
      for await (const lookup of lookUpCopies(deps, { image, isSelected }, signal)) {
        if (lookup.copy) return { found: lookup, silentHosts: [] };
        if (lookup.copy !== null) for (const node of lookup.via) silentHosts.add(node);
      }
    return { found: null, silentHosts: [...silentHosts].sort() };
  };
  return async (signal: AbortSignal): Promise<PublishedFacts['IMAGE_UNAVAILABLE']> => {
    const unavailable: PublishedFacts['IMAGE_UNAVAILABLE'][number][] = [];
    const nowFound = new Map<string, PoolDirectory | null>();
    for (const { value } of (await deps.store.images.read(signal)).all()) {
      const image = value.phase === 'ready' && value.file === null ? toReadyImage(value) : null;
      if (!image) continue;
      const { found, silentHosts } = await search(image, signal);
      nowFound.set(image.name, found);
      if (found === null && lastFound.get(image.name) === null)
        unavailable.push({ image: image.name, canDownload: value.isUrlComplete === true, silentHosts });
    }
    lastFound = nowFound;
    return unavailable;
  };
};
