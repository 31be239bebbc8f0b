/**
 * What a request may see of the resources that projects share: storage pools, bridge networks and public images. A caller
 * with only project roles sees what those projects may use, without other projects' VMs and without host details.
 */
import type { Image } from '@quorate/core/api/images';
import type { Network } from '@quorate/core/api/networks';
import type { Pool } from '@quorate/core/api/pools';
import { ALLOW_ALL } from '@quorate/core/api/projects';
import { DEFAULT_PROJECT } from '@quorate/core/resources/metadata';
import { toFullName } from '@quorate/core/resources/names';
import type { ProjectCall, ProjectRule } from '../../../platform/rpc/init';
import type { ProjectFilter } from '../../../platform/rpc/project-scope';

type Caller = Pick<ProjectCall, 'services' | 'projects'>;

/** Returns a test for the pools or the bridge networks that one of the request's projects may use. */
const readAllowed = async ({ services, projects }: Caller, field: 'pools' | 'bridges', signal: AbortSignal) => {
  const allowed = projects.isRestricted
    ? (await services.projects.list(signal)).flatMap(({ name, spec }) => (projects.includes(name) ? spec[field] : []))
    : [ALLOW_ALL];
  return (name: string): boolean => allowed.includes(ALLOW_ALL) || allowed.includes(name);
};

/** Lists the storage pools that the request may see. */
export const listVisiblePools = async (caller: Caller, signal: AbortSignal): Promise<Pool[]> => {
  const { pools } = await caller.services.pools.list(signal);
  if (!caller.projects.isRestricted) return pools;
  const isAllowed = await readAllowed(caller, 'pools', signal);
  return pools
    .filter(({ name }) => isAllowed(name))
    .map(({ ceph: _, ...pool }) => ({
      ...pool,
      path: null,
      nodes: pool.nodes.map((node) => ({ ...node, problem: null, volumes: null })),
      vms: pool.vms.filter((vm) => caller.projects.includesName(vm)),
      lastScan: null,
      createdBy: null,
    }));
};

/** Removes other projects' VMs and the source from a public image, if the caller has only project roles. */
export const redactImage = (image: Image, projects: ProjectFilter): Image => {
  if (!projects.isRestricted) return image;
  const vms = image.vms.filter((vm) => projects.includesName(vm));
  if (projects.includesName(image.name, 'images')) return { ...image, vms };
  const { sourceVm: _, ...rest } = image;
  return { ...rest, vms, file: null, url: null, jobId: null, createdBy: null };
};

/** Lists the images of the request's projects, and the public images. */
export const listVisibleImages = async ({ services, projects }: Caller, signal: AbortSignal): Promise<Image[]> =>
  (await services.images.list(signal)).images
    .filter(({ name, isPublic }) => isPublic || projects.includesName(name, 'images'))
    .map((image) => redactImage(image, projects));

/** Removes other projects' VMs from a network, if the caller has only project roles. */
export const redactNetwork = (network: Network, projects: ProjectFilter): Network =>
  projects.isRestricted ? { ...network, vms: network.vms.filter(({ name }) => projects.includesName(name)) } : network;

/** Lists the overlay networks of the request's projects, and the bridge networks that those projects may use. */
export const listVisibleNetworks = async (caller: Caller, signal: AbortSignal): Promise<Network[]> => {
  const isAllowed = await readAllowed(caller, 'bridges', signal);
  return (await caller.services.networks.list(signal)).networks
    .filter(({ name, type }) => (type === 'bridge' ? isAllowed(name) : caller.projects.includesName(name)))
    .map((network) => redactNetwork(network, caller.projects));
};

/** The rule of a route that reads an image. A local name means a public image unless the project has that name. */
export const BY_VISIBLE_IMAGE: ProjectRule = {
  names: ['name'],
  kind: 'images',
  isShared: async (name, call) => {
    const { current, isRestricted } = call.projects;
    if (current === DEFAULT_PROJECT && !isRestricted) return false;
    const images = await listVisibleImages(call, call.signal);
    const find = (fullName: string) => images.find((image) => image.name === fullName);
    const found = find(toFullName(name, current, 'images')) ?? find(name);
    return found?.name === name && found.isPublic === true;
  },
};

/** The rule of a route that reads a network. A local name means a bridge network unless the project has that name. */
export const BY_VISIBLE_NETWORK: ProjectRule = {
  names: ['name'],
  isShared: async (name, call) => {
    const { current, isRestricted } = call.projects;
    if (current === DEFAULT_PROJECT && !isRestricted) return false;
    const networks = await listVisibleNetworks(call, call.signal);
    const find = (fullName: string) => networks.find((network) => network.name === fullName);
    const found = find(toFullName(name, current)) ?? find(name);
    return found?.name === name && found.type === 'bridge';
  },
};
