/**
 * The project rules that the compute routes declare in `meta.project`. The functions in a rule receive input that has not
 * been validated. See `platform/rpc/DESIGN.md`.
 */
import { VmBackupIdSchema } from '@quorate/core/api/vm-backups';
import { isAppError } from '@quorate/core/errors/app-error';
import { DEFAULT_PROJECT } from '@quorate/core/resources/metadata';
import { getLocalName, toFullName } from '@quorate/core/resources/names';
import type { ProjectCall, ProjectRule } from '../../../platform/rpc/init';
import { asObject, NEW_NAME } from '../../../platform/rpc/project-access';

/** The rule of a route that names no resource. The route must filter its response with `ctx.projects`. */
export const FILTERED: ProjectRule = { requiresProject: true };
/** The rule of a route whose response does not depend on the selected project. */
export const IN_ANY_PROJECT: ProjectRule = {};
/** The rule of a route whose field `name` is a VM, a security group, a load balancer or a backup policy. */
export const BY_NAME: ProjectRule = { names: ['name'] };
/** The rule of a route whose field `vm` is a VM. */
export const BY_VM: ProjectRule = { names: ['vm'] };
/** Resolves the field `name` in the request's project, for a route that requires its cluster role. */
export const CLUSTER_ROLE_BY_NAME: ProjectRule = { names: ['name'], role: 'cluster-only' };

/** The rule of a route whose field `id` is a VM backup. */
export const BY_BACKUP_ID: ProjectRule = {
  findOwner: async ({ input, services, signal }) => {
    const id = VmBackupIdSchema.safeParse(input.id);
    return id.success ? services.vmBackups.findProject(id.data, signal) : null;
  },
};

/** Resolves to null instead of rejecting with `NOT_FOUND`. */
export const findOrNull = <T>(read: Promise<T>): Promise<T | null> =>
  read.catch((error: unknown) => (isAppError(error, 'NOT_FOUND') ? null : Promise.reject(error)));

const isPublicImage = async (name: unknown, { services, projects, signal }: ProjectCall): Promise<boolean> =>
  projects.current === DEFAULT_PROJECT &&
  (await services.images.list(signal, ({ fullName }) => fullName === name)).items.some(({ status }) => status.isPublic);

/** The rule of a route that changes an image. Public images are in the default project, but all projects use them. */
export const BY_PRIVATE_IMAGE: ProjectRule = {
  names: ['name'],
  kind: 'images',
  findRestricted: async (call) => ((await isPublicImage(call.input.name, call)) ? 'changing a public image' : null),
};

/** The rule of `images.create`. A URL would let the caller send requests from a host's own address. */
export const NEW_IMAGE: ProjectRule = {
  names: [NEW_NAME, 'spec.vm'],
  kind: 'images',
  findRestricted: async (call) => {
    const { name } = asObject(call.input.metadata);
    const { url, file, isPublic } = asObject(call.input.spec);
    if (url !== undefined) return 'importing an image from a URL instead of uploading it';
    if (file !== undefined) return 'importing a cluster file';
    return isPublic || (await isPublicImage(name, call)) ? 'creating a public image' : null;
  },
};

/** An unreadable network has no type, so that an administrator can delete it. */
const findNetworkType = async (name: unknown, { services, signal }: ProjectCall) =>
  (await services.networks.list(signal, ({ fullName }) => fullName === name)).items[0]?.spec.type;

/** The rule of a route for an existing network. The name of a bridge network has no project. */
export const BY_NETWORK: ProjectRule = {
  names: ['name'],
  isShared: async (name, call) =>
    !call.projects.isRestricted &&
    call.projects.current !== DEFAULT_PROJECT &&
    (await findNetworkType(name, call)) === 'bridge' &&
    (await findNetworkType(toFullName(name, call.projects.current), call)) === undefined,
  findRestricted: async ({ input: { name }, services, signal }) => {
    const { items, unreadable } = await services.networks.list(signal, ({ fullName }) => fullName === name);
    // An unreadable record can be that of a bridge network, or contain the outbound rules of an administrator.
    if (unreadable.some((fullName) => fullName === name)) return 'managing a network whose record is unreadable';
    return items[0]?.spec.type === 'bridge' ? 'managing a bridge network' : null;
  },
};

/** The rule of `networks.create`. Nodes forward the guests' DNS queries to the servers in `dns`. */
export const NEW_NETWORK: ProjectRule = {
  names: [NEW_NAME],
  isShared: (name, { input }) => asObject(input.spec).type === 'bridge' && name === getLocalName(name),
  findRestricted: ({ input }) => {
    const { type, dns, rules } = asObject(input.spec);
    if (type === 'bridge') return 'creating a bridge network';
    if (rules !== undefined) return 'setting the outbound rules of a network';
    return Array.isArray(dns) && dns.length > 0 ? 'choosing DNS servers' : null;
  },
};
