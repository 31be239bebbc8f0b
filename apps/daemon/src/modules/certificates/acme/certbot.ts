/**
 * Runs certbot, the ACME client. Each run gets a new private directory that is deleted afterward, so no replica keeps
 * ACME state on its disk and any replica can run the next order.
 */
import { createHash } from 'node:crypto';
import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { basename, dirname, join, relative } from 'node:path';
import type { DnsProvider } from '@quorate/core/api/acme';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { tryOrNull } from '@quorate/core/errors/attempt';
import { readFileIfExists } from '@quorate/kit/atomic-file';
import { exec } from '@quorate/kit/exec';
import type { ExternalPass } from '@quorate/kit/external-gate';
import type { ProxySettings } from '@quorate/kit/proxy-settings';
import { readTlsFiles } from '@quorate/pki/tls-files';
import type { KeyAndCert } from '@quorate/pki/types';
import * as z from 'zod';
import {
  type AcmeOrder,
  CERTBOT_CERTIFICATE,
  type CertbotRun,
  listDirectoryArgs,
  planIssuance,
  planRegistration,
  withConnection,
} from './certbot-options';
import { createRenewalInfoReader, type ReadRenewalInfo } from './renewal-info';

/** `thumbprint` identifies the account key (RFC 7638). `data` contains that key, and only the client interprets it. */
export type AcmeAccount = { readonly thumbprint: string; readonly data: string };

/**
 * An ACME client. `register` and `issue` throw AppError `ACME_ORDER_FAILED` with a message that has no secrets. Its
 * `data.isAccountUnknown` is true if the CA no longer has the account.
 */
export type AcmeClient = {
  /** @throws AppError `ACME_CLIENT_MISSING` unless the client and the provider's plugin are installed. */
  readonly requireInstalled: (provider: DnsProvider | undefined, signal: AbortSignal) => Promise<void>;
  readonly register: (order: AcmeOrder, pass: ExternalPass) => Promise<AcmeAccount>;
  /** Returns a new key and its certificate, followed by the intermediate certificates. */
  readonly issue: (order: AcmeOrder, accountData: string, pass: ExternalPass) => Promise<KeyAndCert>;
  readonly readRenewalInfo: ReadRenewalInfo;
};

type CertbotDeps = {
  /** The parent of the working directories. Its contents from an earlier process are deleted. */
  readonly workDir: string;
  readonly searchPath: string;
  readonly proxySettings: ProxySettings;
};

/** This covers the longest wait for DNS propagation. */
const ORDER_TIMEOUT_MS = 20 * 60_000;
const PLUGINS_TIMEOUT_MS = 45_000;
const MAX_MESSAGE_LENGTH = 600;
/** The lines that report progress, or that give advice about files and options which the user does not control. */
const NOISE =
  /^(Saving debug log|Ask for help|Hint: |Requesting a cert|Waiting \d+ seconds|Certbot failed to authenticate|Some challenges have failed|An unexpected error)/;

const AccountFilesSchema = z.record(z.string(), z.string());
const RsaKeySchema = z.object({ e: z.string(), kty: z.literal('RSA'), n: z.string() });
const ProblemSchema = z.object({ type: z.string(), detail: z.string().default('') });

/** Creates the client, and removes the files that a crash during an order has left behind. */
export const createCertbot = ({ workDir, searchPath, proxySettings }: CertbotDeps): AcmeClient => {
  const cleaned = rm(workDir, { recursive: true, force: true }).catch(() => undefined);
  const inNewDirectory = async <T>(run: (dir: string) => Promise<T>): Promise<T> => {
    await cleaned;
    await mkdir(workDir, { recursive: true, mode: 0o700 });
    const dir = await mkdtemp(join(workDir, 'run-'));
    try {
      return await run(dir);
    } finally {
      await rm(dir, { recursive: true, force: true });
    }
  };
  const getBaseOptions = (dir: string) => ({ cwd: dir, killsGroup: true, env: { PATH: searchPath, HOME: dir } });
  const runCertbot = async (plan: CertbotRun, order: AcmeOrder, { dir, pass }: { dir: string; pass: ExternalPass }) => {
    const { args, files, env } = withConnection(plan, order.settings, { dir, proxySettings });
    await writeFiles(dir, files);
    const base = getBaseOptions(dir);
    const options = { ...base, env: { ...base.env, ...env }, signal: pass, timeoutMs: ORDER_TIMEOUT_MS };
    const { code, stdout, stderr } = await exec('certbot', args, options);
    if (code === 0) return;
    const log = (await readFileIfExists(join(dir, 'logs', 'letsencrypt.log'))) ?? '';
    throw toOrderError({ output: `${stdout}\n${stderr}`, log }, [order.secrets.dns, order.secrets.eab]);
  };
  return {
    readRenewalInfo: createRenewalInfoReader(proxySettings),
    requireInstalled: (provider, signal) =>
      inNewDirectory(async (dir) => {
        const options = { ...getBaseOptions(dir), signal, timeoutMs: PLUGINS_TIMEOUT_MS };
        const { stdout } = await exec('certbot', ['plugins', ...listDirectoryArgs(dir)], options).catch((error) => {
          throw isAppError(error, 'UNSUPPORTED') ? notInstalledError('certbot') : error;
        });
        if (provider !== undefined && !stdout.split('\n').includes(`* dns-${provider}`))
          throw notInstalledError(`python3-certbot-dns-${provider}`);
      }),
    register: (order, pass) =>
      inNewDirectory(async (dir) => {
        await runCertbot(planRegistration(order, dir), order, { dir, pass });
        return readAccount(join(dir, 'config', 'accounts'));
      }),
    issue: (order, accountData, pass) =>
      inNewDirectory(async (dir) => {
        await writeFiles(join(dir, 'config', 'accounts'), AccountFilesSchema.parse(JSON.parse(accountData)));
        await runCertbot(planIssuance(order, dir), order, { dir, pass });
        const live = join(dir, 'config', 'live', CERTBOT_CERTIFICATE);
        return readTlsFiles({ certFile: join(live, 'fullchain.pem'), keyFile: join(live, 'privkey.pem') });
      }),
  };
};

const notInstalledError = (debianPackage: string): AppError =>
  new AppError('ACME_CLIENT_MISSING', {
    message: `${debianPackage} is not installed`,
    hint: `Run "apt install ${debianPackage}" on every control plane host. No restart is required.`,
  });

const writeFiles = async (dir: string, files: Readonly<Record<string, string>>): Promise<void> => {
  for (const [name, text] of Object.entries(files)) {
    await mkdir(dirname(join(dir, name)), { recursive: true, mode: 0o700 });
    await writeFile(join(dir, name), text, { mode: 0o600 });
  }
};

const readAccount = async (accountsDir: string): Promise<AcmeAccount> => {
  const files: Record<string, string> = {};
  for (const entry of await readdir(accountsDir, { recursive: true, withFileTypes: true })) {
    const file = join(entry.parentPath, entry.name);
    if (entry.isFile()) files[relative(accountsDir, file)] = await readFile(file, 'utf8');
  }
  const keyJson = Object.entries(files).find(([name]) => basename(name) === 'private_key.json')?.[1] ?? 'null';
  const { e, kty, n } = RsaKeySchema.parse(JSON.parse(keyJson));
  const thumbprint = createHash('sha256').update(JSON.stringify({ e, kty, n })).digest('base64url');
  return { thumbprint, data: JSON.stringify(files) };
};

const toOrderError = (
  { output, log }: { readonly output: string; readonly log: string },
  secrets: readonly (string | null)[],
): AppError => {
  const problem = findLastProblem(log);
  const lines = output.split('\n').filter((line) => !NOISE.test(line));
  const text = problem === null ? lines.join(' ') : `${problem.detail} (${problem.type})`;
  const redacted = secrets.reduce<string>(
    (rest, secret) => (secret ? rest.replaceAll(secret, '[redacted]') : rest),
    text,
  );
  const message = redacted
    .replaceAll(/\/\/[^\s/@]+@/g, '//')
    .replaceAll(/[\s\p{Cc}]+/gu, ' ')
    .trim();
  return new AppError('ACME_ORDER_FAILED', {
    message: message.slice(0, MAX_MESSAGE_LENGTH) || 'certbot failed without a message',
    data: { isAccountUnknown: problem?.type === 'urn:ietf:params:acme:error:accountDoesNotExist' },
  });
};

/**
 * Returns the CA's error if the last response in certbot's log is one (RFC 8555, 6.7). certbot's own output omits the
 * error's type.
 */
const findLastProblem = (log: string): z.infer<typeof ProblemSchema> | null => {
  const response = log.slice(log.lastIndexOf('Received response:'));
  const body = /^content-type: application\/problem\+json.*?\n\n(\{.*?\})\s*^\d{4}-/ims.exec(response)?.[1];
  return tryOrNull(() => ProblemSchema.parse(JSON.parse(body ?? '')));
};
