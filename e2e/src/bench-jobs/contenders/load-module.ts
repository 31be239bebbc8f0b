import { createRequire } from 'node:module';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { benchJobsDir } from '../paths';

/**
 * Imports another queue's npm package from the job benchmark's own directory, where `installPeers` installed it. The
 * type `T` is not checked.
 */
export const loadPeer = async <T>(name: string): Promise<T> => {
  const file = createRequire(path.join(benchJobsDir(), 'package.json')).resolve(name);
  return (await import(pathToFileURL(file).href)) as T;
};
