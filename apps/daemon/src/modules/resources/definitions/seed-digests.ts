/**
 * Keyed digests of a VM's secret cloud-init settings. The settings are stored only in the VM's seed, and the digests let
 * a manifest detect whether they have changed. Without the cluster key, a digest cannot be used to guess a password.
 */
import { createHmac } from 'node:crypto';
import type { SetCloudInitInput } from '@quorate/core/api/cloud-init';
import { splitKeyLines } from '@quorate/core/vms/authorized-keys';
import { memoizeByObject } from '@quorate/kit/memoize';
import type { ClusterKey } from '@quorate/pki/secret-cipher';
import * as z from 'zod';

/** The digest of each setting that is known, by the name of the setting. */
export const SeedDigestsSchema = z.record(z.string(), z.string());
type SeedDigests = z.infer<typeof SeedDigestsSchema>;
type Settings = Omit<SetCloudInitInput, 'name'>;

const getHmacKey = memoizeByObject((key: ClusterKey) => key.deriveKey('cloud-init digests'));

/** Returns the value of each secret setting, or undefined for a setting that the request leaves as it is. */
const getSecrets = ({
  password,
  sshKeys,
  useSavedKeys = false,
  userData,
  userDataBase64,
  networkConfig,
}: Settings) => ({
  password,
  sshKeys: sshKeys !== undefined || useSavedKeys ? [useSavedKeys, sshKeys?.flatMap(splitKeyLines) ?? []] : undefined,
  userData: userDataBase64 ?? (userData && Buffer.from(userData).toString('base64')),
  networkConfig,
});

const digest = (key: ClusterKey | null, parts: readonly unknown[]): string =>
  key === null ? '' : createHmac('sha256', getHmacKey(key)).update(JSON.stringify(parts)).digest('hex').slice(0, 32);

/** Returns the digests of the settings in a request for the VM `id`. Without a key, the digests match nothing. */
export const digestSecrets = (settings: Settings, id: string, key: ClusterKey | null): SeedDigests =>
  Object.fromEntries(
    Object.entries(getSecrets(settings))
      .filter(([, value]) => value !== undefined)
      .map(([field, value]) => [field, digest(key, [id, field, value])]),
  );

/** Returns the settings without the secrets that the VM already has. Digests from before a key rotation still match. */
export const omitUnchangedSecrets = (
  settings: Settings,
  { id, digests = {} }: { readonly id: string; readonly digests: SeedDigests | undefined },
  key: ClusterKey | null,
): Settings => {
  const { password, sshKeys, useSavedKeys, userData, userDataBase64, networkConfig, ...others } = settings;
  const secrets = getSecrets(settings);
  const keys = key === null ? [] : [key, ...(key.former ?? [])];
  const hasChanged = (field: keyof typeof secrets): boolean =>
    secrets[field] !== undefined &&
    !keys.some((candidate) => digest(candidate, [id, field, secrets[field]]) === digests[field]);
  return {
    ...others,
    ...(hasChanged('password') && { password }),
    ...(hasChanged('sshKeys') && { sshKeys, useSavedKeys }),
    ...(hasChanged('userData') && { userData, userDataBase64 }),
    ...(hasChanged('networkConfig') && { networkConfig }),
  };
};
