/** Finds names in a project's lists of pools and bridge networks that may be misspelled. */

import type { Warning } from '@quorate/core/api/warnings';
import { ALLOW_ALL, type ProjectSpec } from '@quorate/core/projects/project';
import { LOCAL_POOL } from '@quorate/core/storage/pool-types';
import type { Resources } from '../../platform/resources/resource-store';
import { createNetworksStore } from '../resources/definitions/network';
import { createPoolsStore } from '../resources/definitions/pool';

/** Returns a warning for each unknown name. Such a name is valid, because the resource can be created later. */
export const warnAboutUnknownNames = async (
  resources: Resources,
  spec: Pick<ProjectSpec, 'pools' | 'bridges'>,
  signal: AbortSignal,
): Promise<Warning[]> => {
  const pools = await createPoolsStore(resources).pools.read(signal);
  const networks = await createNetworksStore(resources).read(signal);
  const isPool = (name: string) => name === LOCAL_POOL || pools.get(name) !== undefined;
  const isBridge = (name: string) => networks.get(name)?.value.type === 'bridge';
  return [
    ...spec.pools.filter((name) => name !== ALLOW_ALL && !isPool(name)).map((name) => `storage pool ${name}`),
    ...spec.bridges.filter((name) => name !== ALLOW_ALL && !isBridge(name)).map((name) => `bridge network ${name}`),
  ].map((subject) => ({ code: 'UNKNOWN_NAME', message: `The project may use ${subject}, which does not exist yet.` }));
};
