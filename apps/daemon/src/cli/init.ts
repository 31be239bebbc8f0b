import { existsSync } from 'node:fs';
import { hostname } from 'node:os';
import { join, resolve } from 'node:path';
import { type Role, RoleSchema } from '@quorate/core/access/role';
import { InitOutputSchema } from '@quorate/core/api/access';
import { AppError } from '@quorate/core/errors/app-error';
import { restartUnit, unitState } from '@quorate/host/systemd';
import { deliverSecret, SECRET_STDOUT, secretFile } from '@quorate/kit/terminal/secret-output';
import { Command } from 'commander';
import type * as z from 'zod';
import { nameFirstHost } from '../config/edit-config-for-join';
import { resolvePaths } from '../config/paths';
import { guessDashboardUrl } from '../modules/cluster/supervisor/urls';
import { openLocalApi } from './local-api';
import { editConfigFile, enableVmsOnNewReplica, managesService, readStatus, retry, shouldRunVms } from './node-enable';
import { type ConfigOptions, getConfigPath, loadConfigFromOptions, withConfigOptions } from './options';
import { runCommand } from './print-error';
import { promptNewPassword, readPasswordFromInput } from './read-password';

type InitOptions = ConfigOptions & {
  readonly user: string;
  readonly displayName?: string;
  readonly passwordStdin?: boolean;
  readonly apiToken?: string;
  readonly apiTokenRole: string;
  readonly json?: boolean;
  /** commander turns --no-vms into vms: false. */
  readonly vms: boolean;
};

/** Defines `quorated init`, which sets up the first host of a cluster through the local admin socket. */
export const initCommand = (): Command =>
  withConfigOptions(
    new Command('init').description(
      'Set up the first host of a new cluster. Starts the service, creates the first administrator, installs QEMU and enables VMs.',
    ),
  )
    .requiredOption('--user <name>', 'username of the administrator (lowercase letters, digits, ".", "_", "-" and "@")')
    .option('--display-name <name>', 'display name of the administrator')
    .option(
      '--password-stdin',
      'read the password from standard input (default: prompt for it, or generate and print one if there is no terminal)',
    )
    .option('--api-token <file>', 'also create a non-expiring API token and write it to this new file (mode 0600)')
    .option('--api-token-role <role>', 'role of the API token: viewer, operator or admin', 'admin')
    .option('--no-vms', 'do not run VMs on this host')
    .option('--json', 'print the result as JSON')
    .addHelpText(
      'after',
      `
Examples:
  sudo quorated init --user ada
  printf %s "$PASSWORD" | sudo quorated init --user ada --password-stdin --api-token /root/quorate-token`,
    )
    .action((options: InitOptions) => runCommand(() => init(options)));

type Initialized = z.output<typeof InitOutputSchema>;
type TokenFile = { readonly file: string; readonly role: Role };

const START_TIMEOUT_MS = 60_000;

/** Progress goes to standard error, because scripts read the result from standard output. */
const init = async (options: InitOptions): Promise<void> => {
  const write = (text: string): void => void process.stderr.write(text);
  await createAdministrator(options);
  if (!(await managesService(options))) return;
  if (await shouldRunVms(options)) await enableVmsOnNewReplica(options, write);
  const { config } = await loadConfigFromOptions(options);
  const status = await readStatus(await openLocalApi(options)).catch(() => null);
  const replicaUrl = status?.members.find(({ isSelf }) => isSelf)?.replicaUrl;
  if (replicaUrl) write(`The dashboard is at ${guessDashboardUrl(config, replicaUrl)}. Add more hosts there.\n`);
};

/** A replica with data is never started, because an administrator may have stopped it for a recovery. */
const startNewReplica = async (options: InitOptions): Promise<void> => {
  const { config } = await loadConfigFromOptions(options);
  const { dataDir } = resolvePaths(config);
  if (existsSync(join(dataDir, 'identity.json')) || !(await managesService(options))) return;
  if ((await unitState()) === 'inactive') {
    // In the other modes, the name may already be part of a member list or a join.
    if (config.etcd.mode === 'single')
      await editConfigFile(await getConfigPath(options), (text) => nameFirstHost(text, hostname()));
    await restartUnit();
  }
  const callApi = await openLocalApi(options);
  await retry(() => readStatus(callApi), { timeoutMs: START_TIMEOUT_MS });
};

const createAdministrator = async (options: InitOptions): Promise<void> => {
  const callApi = await openLocalApi(options);
  const apiToken = planApiToken(options);
  // The prompt comes first, because Ctrl-C at the prompt would leave the reserved token file behind.
  const password = await readPassword(options);
  await startNewReplica(options);
  const input = {
    userName: options.user,
    ...(options.displayName === undefined ? {} : { displayName: options.displayName }),
    ...(password === null ? {} : { password }),
    ...(apiToken === null
      ? {}
      : { apiToken: { name: `${options.user} (quorated init)`.slice(0, 80), role: apiToken.role } }),
  };
  const create = () => callApi({ kind: 'mutation', procedure: 'access.init', input, schema: InitOutputSchema });
  const passwordAdvice =
    password === null ? ` To get a new password, run "quorated user reset-password ${options.user}".` : '';
  const advice = `The administrator was created.${passwordAdvice}`;
  const createWithToken = ({ file, role }: TokenFile) =>
    deliverSecret(secretFile(file, 'reject'), {
      create,
      format: (created) => `${created.apiToken?.plaintext}\n`,
      recover: (created) =>
        `${advice} Revoke the lost API token with "quorate token revoke ${created.apiToken?.token.id}", and create a new one with "quorate token create NAME --role ${role} --no-expiry --to FILE".`,
    });
  await deliverSecret(SECRET_STDOUT, {
    create: () => (apiToken === null ? create() : createWithToken(apiToken)),
    format: (created) => formatResult(created, { apiTokenFile: apiToken?.file ?? null, isJson: options.json === true }),
    recover: () => (apiToken === null ? advice : `${advice} The API token is in ${apiToken.file}.`),
  });
};

const formatResult = (
  { user, password }: Initialized,
  { apiTokenFile, isJson }: { readonly apiTokenFile: string | null; readonly isJson: boolean },
): string => {
  if (isJson) return `${JSON.stringify({ user, password, apiTokenFile })}\n`;
  const passwordLines =
    password === null
      ? ''
      : `password       ${password}\n               This password is shown only once and must be changed at first sign-in.\n`;
  return `administrator  ${user.userName}\n${passwordLines}${apiTokenFile === null ? '' : `API token      ${apiTokenFile}\n`}`;
};

/**
 * Returns the file and role of the requested API token, or null if none was requested.
 * @throws AppError `INVALID_INPUT` for an unknown role.
 */
const planApiToken = ({ apiToken, apiTokenRole }: InitOptions): TokenFile | null => {
  if (apiToken === undefined) return null;
  const role = RoleSchema.exclude(['member']).safeParse(apiTokenRole);
  if (!role.success)
    throw new AppError('INVALID_INPUT', {
      message: `invalid --api-token-role ${apiTokenRole}: must be viewer, operator or admin`,
    });
  return { file: resolve(apiToken), role: role.data };
};

/** Reads the password from standard input or a prompt. Returns null if the daemon should generate one. */
const readPassword = async ({ passwordStdin, user }: InitOptions): Promise<string | null> => {
  if (passwordStdin) return readPasswordFromInput();
  if (process.stdin.isTTY !== true || process.stderr.isTTY !== true) return null;
  return promptNewPassword(`Password for ${user} (at least 12 characters, or leave empty to generate one): `);
};
