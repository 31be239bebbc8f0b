/**
 * Creates the first administrator of a test cluster through the first replica's admin socket, as `quorated init` does.
 * The password and the API token are stored next to that replica's configuration file, readable only by the owner.
 */
import { hash, randomBytes } from 'node:crypto';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { InitOutputSchema } from '@quorate/core/api/access';
import type { Replica } from './replica';

export const ADMINISTRATOR = 'admin';

/** Returns the path of the file that contains an API token with the admin role. */
export const apiTokenFile = (firstReplica: Replica): string => path.join(firstReplica.dir, 'api-token');
/** Returns the path of the file that contains the administrator's password. */
export const passwordFile = (firstReplica: Replica): string => path.join(firstReplica.dir, 'admin-password');

/** Reads the administrator's API token. Throws if the administrator has not been created yet. */
export const readApiToken = (firstReplica: Replica): string => readFileSync(apiTokenFile(firstReplica), 'utf8').trim();
/** Reads the administrator's password. Throws if the administrator has not been created yet. */
export const readPassword = (firstReplica: Replica): string => readFileSync(passwordFile(firstReplica), 'utf8').trim();

/** Creates the administrator and an API token, unless an earlier run created them. The replica must be running. */
export const createAdministrator = async (firstReplica: Replica): Promise<void> => {
  if (existsSync(apiTokenFile(firstReplica))) return;
  if (!existsSync(passwordFile(firstReplica)))
    writeFileSync(passwordFile(firstReplica), `${randomBytes(15).toString('base64url')}\n`, { mode: 0o600 });
  const input = {
    userName: ADMINISTRATOR,
    password: readPassword(firstReplica),
    apiToken: { name: 'lab-cli', role: 'admin' },
  };
  // With the same key, a repeated request gets the token again if the first response was lost.
  const options = { headers: { 'idempotency-key': hash('sha256', input.password) }, timeoutMs: 120_000 };
  const { apiToken } = InitOutputSchema.parse(await firstReplica.mutate('access.init', input, options));
  writeFileSync(apiTokenFile(firstReplica), `${apiToken?.plaintext}\n`, { mode: 0o600 });
};
