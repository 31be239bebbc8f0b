/** Decides which mutations of the API the hold after a restore refuses. */
import { awaitsNodes, onHoldError, type RestoreHold, vmsOnHoldError } from '../restore-hold';
import type { Actor } from './actor';

/** Signing in and out, and the mutations that only read. External workers get no job during a hold. */
const ALWAYS_ALLOWED = /^(session\.|workers\.|(jobs\.wait|manifests\.plan|vms\.(checkCloudInit|planProtection))$)/;
/** The mutations that change VMs, or that delete what a VM without a current record may use. */
const NEEDS_CURRENT_VMS =
  /^(vms\.(?!console|tunnel)|nodes\.drain|(nodes|pools|images|networks|devices|projects|hostDisks)\.delete)/;

/**
 * Checks an authorized mutation.
 *
 * @param call - `path` is the procedure, such as `vms.start`.
 * @throws AppError `CLUSTER_ON_HOLD`, and the errors of an etcd read.
 */
export const requireAllowedOnHold = async (
  restoreHold: Pick<RestoreHold, 'read'>,
  { actor, path }: { readonly actor: Pick<Actor, 'role'>; readonly path: string },
  signal: AbortSignal,
): Promise<void> => {
  const isAdmin = actor.role === 'admin';
  if (ALWAYS_ALLOWED.test(path) || (isAdmin && !NEEDS_CURRENT_VMS.test(path))) return;
  const hold = await restoreHold.read(signal);
  if (hold !== null && !isAdmin) throw onHoldError('only administrators can change anything');
  if (awaitsNodes(hold)) throw vmsOnHoldError();
};
