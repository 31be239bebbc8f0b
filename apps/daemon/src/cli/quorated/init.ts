import { resolve } from 'node:path';
import { type Role, RoleSchema } from '@quorate/core/access/role';
import { InitOutputSchema } from '@quorate/core/api/access';
import { AppError } from '@quorate/core/errors/app-error';
import { Command } from 'commander';
import type { z } from 'zod';
import { deliverSecret, SECRET_STDOUT, secretFile } from '../secret-output';
import { openLocalApi } from './local-api';
import { type ConfigOptions, withConfigOptions } from './options';
import { runCommand } from './print-error';
import { askForPassword, readPasswordFromInput } from './read-password';

type InitOptions = ConfigOptions & {
  readonly user: string;
  readonly displayName?: string;
  readonly passwordStdin?: boolean;
  readonly apiToken?: string;
  readonly apiTokenRole: string;
  readonly json?: boolean;
};

/** `quorated init`: the first administrator, from the host itself. */
export const initCommand = (): Command =>
  withConfigOptions(
    new Command('init').description('Make the first administrator of a new cluster, over the admin socket of this host; no set-up secret needed.'),
  )
    .requiredOption('--user <name>', 'name of the administrator: lower-case letters, digits, ".", "_", "-", "@"')
    .option('--display-name <name>', 'what people call that person')
    .option('--password-stdin', 'read the password from standard input; without it a terminal is asked, and without a terminal one is made and printed')
    .option('--api-token <file>', 'also make an API token for automation, which does not expire, and write it to this new file, mode 0600')
    .option('--api-token-role <role>', 'what it may do: viewer, operator or admin', 'admin')
    .option('--json', 'print JSON')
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

const init = async (options: InitOptions): Promise<void> => {
  const ask = await openLocalApi(options);
  const apiToken = planApiToken(options);
  // The prompt comes first, because Ctrl-C at the prompt would leave the reserved token file behind.
  const password = await readPassword(options);
  const input = {
    userName: options.user,
    ...(options.displayName === undefined ? {} : { displayName: options.displayName }),
    ...(password === null ? {} : { password }),
    ...(apiToken === null ? {} : { apiToken: { name: `${options.user} (quorated init)`.slice(0, 80), role: apiToken.role } }),
  };
  const create = () => ask({ kind: 'mutation', procedure: 'access.init', input, answer: InitOutputSchema });
  const passwordAdvice = password === null ? ` To get a new password, run "quorated user reset-password ${options.user}".` : '';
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
  const passwordLines = password === null ? '' : `password       ${password}\n               shown only here; to be changed at the first sign-in\n`;
  return `administrator  ${user.userName}\n${passwordLines}${apiTokenFile === null ? '' : `API token      ${apiTokenFile}\n`}`;
};

/** Throws INVALID_INPUT for an unknown role. */
const planApiToken = ({ apiToken, apiTokenRole }: InitOptions): TokenFile | null => {
  if (apiToken === undefined) return null;
  const role = RoleSchema.safeParse(apiTokenRole);
  if (!role.success) throw new AppError('INVALID_INPUT', { message: `--api-token-role ${apiTokenRole} is not viewer, operator or admin` });
  return { file: resolve(apiToken), role: role.data };
};

/** Null: one is made. */
const readPassword = async ({ passwordStdin, user }: InitOptions): Promise<string | null> => {
  if (passwordStdin) return readPasswordFromInput();
  if (process.stdin.isTTY !== true || process.stderr.isTTY !== true) return null;
  return askForPassword(`Password for ${user}, at least 12 characters (empty: make one): `);
};
