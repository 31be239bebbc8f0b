/** Manages the SSH public keys that users save for their new VMs. Each caller can access only their own keys. */

import { createHash } from 'node:crypto';
import { roleAllows } from '@quorate/core/access/role-allows';
import type { CreateSshKeyInput, SshKey } from '@quorate/core/api/cloud-init';
import { AppError } from '@quorate/core/errors/app-error';
import { advice, step } from '@quorate/core/steps/advice';
import { parseAuthorizedKey, splitKeyLines } from '@quorate/core/vms/authorized-keys';
import type { ServiceContext } from '../../../platform/context';
import type { Actor } from '../../../platform/rpc/actor';
import type { AuditedMutationContext } from '../../../platform/store/txn';
import { createApiTokensStore } from '../../access/definitions/api-token';
import { createUsersStore } from '../../access/definitions/user';
import { createSshKeysStore, type StoredSshKey } from '../../resources/definitions/ssh-key';

const MAX_KEYS = 20;
/** The owner for the admin socket, and for the API tokens that were created on it. */
const LOCAL_OWNER = 'local';

/** A caller without `kind` is Quorate itself, which has no keys. */
type Caller = Pick<Actor, 'name'> & Partial<Pick<Actor, 'id' | 'kind' | 'manifestSet' | 'role'>>;
type MutationContext = AuditedMutationContext<Caller>;

/** Creates the service. An API token uses the keys of the user who owns the token. */
export const createSshKeysService = ({ etcd, clock }: Pick<ServiceContext, 'etcd' | 'clock'>) => {
  const store = createSshKeysStore(etcd);
  const users = createUsersStore(etcd);
  const tokens = createApiTokensStore(etcd);

  const getOwner = async ({ kind, id = null }: Caller, signal: AbortSignal): Promise<string> => {
    if (kind !== 'api-token' || id === null) return id ?? LOCAL_OWNER;
    const token = await tokens.get(id, signal);
    if (token === null) throw new AppError('UNAUTHENTICATED', { message: 'the API token no longer exists' });
    return token.value.ownerId ?? LOCAL_OWNER;
  };
  /** The owner's keys open the owner's new VMs in every project, so a token for one project must not add a key. */
  const requireOwnerRoles = async ({ kind, id, name, role = 'admin' }: Caller, signal: AbortSignal): Promise<void> => {
    if (kind !== 'api-token' || roleAllows(role, 'operator')) return;
    const token = (await tokens.get(id ?? '', signal))?.value;
    const isPersonal = token?.inheritsProjectRoles === true && !token.parentId;
    if (isPersonal && token.ownerId !== null && (await users.get(token.ownerId, signal))?.user.value.role === role)
      return;
    throw new AppError('FORBIDDEN', {
      message: `the API token ${name} cannot change its owner's SSH keys, because it does not have all of the owner's roles`,
      hint: 'Change the keys in the dashboard, or pass the key when you create a VM.',
    });
  };
  const list = async (caller: Caller, signal: AbortSignal): Promise<StoredSshKey[]> =>
    caller.kind === undefined ? [] : ((await store.get(await getOwner(caller, signal), { signal }))?.value.keys ?? []);
  const update = async ({ actor, signal }: MutationContext, change: (keys: SshKey[]) => SshKey[]): Promise<void> => {
    await requireOwnerRoles(actor, signal);
    const owner = await getOwner(actor, signal);
    await store.modify(owner, (found) => ({ value: { ...found, v: 1, keys: change(found?.keys ?? []) } }), { signal });
  };

  return {
    list,
    /** Returns the caller's keys as lines for `authorized_keys`. */
    getKeyLines: async (caller: Caller, signal: AbortSignal): Promise<string[]> =>
      (await list(caller, signal)).map(({ publicKey }) => publicKey),
    /**
     * Saves a key. Saving the same key under the same name again succeeds.
     *
     * @throws AppError `INVALID_INPUT`, or `CONFLICT` if the name or the key is in use or the caller has too many keys.
     */
    create: async (input: CreateSshKeyInput, context: MutationContext): Promise<SshKey> => {
      context.audit.change({ target: input.name });
      const key = toSshKey(input, new Date(clock.now()));
      await update(context, (keys) => withKey(keys, { ...key, createdBySet: context.actor.manifestSet }));
      context.audit.change({ after: { name: key.name, fingerprint: key.fingerprint } });
      return key;
    },
    /** Deletes a saved key. Existing VMs keep the key. Throws `NOT_FOUND`. */
    remove: async ({ name }: { readonly name: string }, context: MutationContext) => {
      context.audit.change({ target: name });
      await update(context, (keys) => {
        const key = keys.find((candidate) => candidate.name === name);
        if (key === undefined)
          throw new AppError('NOT_FOUND', {
            message: `you have no saved SSH key named ${name}`,
            hint: advice`Run ${step('list-ssh-keys')} to list your keys.`,
          });
        context.audit.change({ before: { name, fingerprint: key.fingerprint } });
        return keys.filter((other) => other !== key);
      });
      return { name };
    },
  };
};
export type SshKeysService = ReturnType<typeof createSshKeysService>;

/** Converts a request to a saved key. Throws `INVALID_INPUT` unless the text has exactly one key. */
export const toSshKey = ({ name, publicKey: text }: CreateSshKeyInput, createdAt: Date): SshKey => {
  const [publicKey = '', ...others] = splitKeyLines(text);
  const key = parseAuthorizedKey(publicKey);
  if (key === null || others.length > 0)
    throw new AppError('INVALID_INPUT', {
      message: 'a saved SSH key must be exactly one public key',
      hint: 'Save each key under its own name.',
    });
  const digest = createHash('sha256').update(key.data, 'base64').digest('base64').replace(/=+$/, '');
  return { name, publicKey, fingerprint: `SHA256:${digest}`, createdAt: createdAt.toISOString() };
};

const withKey = (keys: SshKey[], key: StoredSshKey): StoredSshKey[] => {
  const existing = keys.find(({ name, fingerprint }) => name === key.name || fingerprint === key.fingerprint);
  if (existing?.name === key.name && existing.publicKey === key.publicKey) return keys;
  const hint = advice`Delete a key with ${step('delete-ssh-key', null, 'NAME')}.`;
  if (existing !== undefined) {
    const problem = existing.name === key.name ? 'another SSH key' : 'this SSH key';
    throw new AppError('CONFLICT', { message: `you have already saved ${problem} as ${existing.name}`, hint });
  }
  if (keys.length >= MAX_KEYS)
    throw new AppError('CONFLICT', { message: `a user can save at most ${MAX_KEYS} SSH keys`, hint });
  return [...keys, key];
};
