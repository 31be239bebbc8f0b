/**
 * Reads and switches a server's power through its BMC, with the fence agents `fence_ipmilan` and `fence_redfish`. The
 * agents cannot identify a server, so `readHardwareIds` asks `ipmitool`, or reads Redfish's system resources.
 *
 * Every function throws AppError `BMC_FAILED`, or the reason of its signal. The password is never in an argument.
 */
import type { BmcConnection, PowerState } from '@quorate/core/api/host-bmc';
import { AppError, isAppError, toAppError } from '@quorate/core/errors/app-error';
import { toBmcUuidIds, toHardwareIds } from '@quorate/core/hosts/hardware-ids';
import { formatAddress } from '@quorate/core/text/address';
import { readFileIfExists } from '@quorate/kit/atomic-file';
import { type ExecResult, exec } from '@quorate/kit/exec';
import type { ExternalPass } from '@quorate/kit/external-gate';
import { requestJson } from '@quorate/kit/http-json';
import * as z from 'zod';

/** `systemPath` is the Redfish resource of the server. Without it, the fence agent chooses one. */
export type BmcLogin = BmcConnection & { readonly password: string; readonly systemPath?: string | null };
export type BmcCall = { readonly searchPath: string; readonly signal: ExternalPass };
/** One server behind a BMC. `path` is null for IPMI. */
export type BmcSystem = { readonly path: string | null; readonly hardwareIds: readonly string[] };

/** The caller's signal is expected to end a call earlier. */
const EXEC_TIMEOUT_MS = 120_000;
/** The seconds for each attempt, the attempts, and `-E`, which reads the password from `IPMI_PASSWORD`. */
const IPMITOOL_TIMING_AND_LOGIN = ['1', '-R', '3', '-E'];
/** The CAs that `fence_redfish` trusts on Debian. */
const SYSTEM_CA_FILE = '/etc/ssl/certs/ca-certificates.crt';
const MAX_SYSTEMS = 16;
const MAX_REASON_LENGTH = 300;
const INSTALL_HINT =
  'On every control plane host, install ipmitool, fence-agents-ipmilan and fence-agents-redfish. Debian 12 has both agents in fence-agents.';

const SystemsSchema = z.object({
  // The path is passed to the fence agent, so it must not contain a line break or name another server.
  Members: z.array(z.object({ '@odata.id': z.string().regex(/^\/redfish\/[\w./:-]{1,200}$/) })).max(MAX_SYSTEMS),
});
const SystemSchema = z.object({ UUID: z.string().nullish() });

export const readPower = async (login: BmcLogin, call: BmcCall): Promise<PowerState> => {
  const result = await runFenceAgent(login, 'status', call);
  // The exit status 2 means "off", but also that an option is invalid.
  if (result.code === 2 && /^Status: OFF$/m.test(result.stdout)) return 'off';
  if (result.code === 0 && /^Status: ON$/m.test(result.stdout)) return 'on';
  throw toFailure(login, 'did not report the power state', result.stderr);
};

/** Cuts or restores the power. The agent succeeds only after a status query has shown the new state. */
export const switchPower = async (login: BmcLogin, state: PowerState, call: BmcCall): Promise<void> => {
  const { code, stderr } = await runFenceAgent(login, state, call);
  if (code !== 0) throw toFailure(login, `did not power the host ${state}`, stderr);
};

/**
 * Lists the servers behind a BMC with their identifiers.
 *
 * @param expected - IPMI's slow inventory is not read if the system UUID is one of these identifiers.
 */
export const readHardwareIds = async (
  login: BmcLogin,
  expected: readonly string[],
  call: BmcCall,
): Promise<BmcSystem[]> => {
  if (login.protocol === 'redfish') return readRedfishSystems(login, call);
  const { address, port, username } = login;
  const session = ['-I', 'lanplus', '-H', address, '-p', String(port), '-U', username, '-L', 'OPERATOR'];
  const ipmitool = (...command: string[]) =>
    run(login, ['ipmitool', ...session, '-N', ...IPMITOOL_TIMING_AND_LOGIN, ...command], call);
  // This is "Get System GUID". `mc guid` guesses the byte order, and its output differs between versions.
  const guid = await ipmitool('raw', '0x06', '0x37');
  // A response code means that the login has worked, and that the BMC lacks the command.
  if (guid.code !== 0 && !guid.stderr.includes('rsp=0x'))
    throw toFailure(login, 'did not respond, or rejected the login', guid.stderr);
  const uuidIds = toBmcUuidIds(guid.stdout);
  if (uuidIds.some((id) => expected.includes(id))) return [{ path: null, hardwareIds: uuidIds }];
  const boardSerial = /^ *Board Serial *: (.*)$/m.exec((await ipmitool('fru', 'print', '0')).stdout)?.[1];
  return [{ path: null, hardwareIds: [...uuidIds, ...toHardwareIds({ boardSerial })] }];
};

const readRedfishSystems = async (login: BmcLogin, { signal }: BmcCall): Promise<BmcSystem[]> => {
  const { address: host, port, username, password, insecure, systemPath } = login;
  const ca = insecure ? null : await readFileIfExists(SYSTEM_CA_FILE);
  const tls = insecure ? { rejectUnauthorized: false as const } : { ...(ca !== null && { ca }) };
  const headers = { authorization: `Basic ${Buffer.from(`${username}:${password}`).toString('base64')}` };
  const get = async <T>(path: string, schema: z.ZodType<T>): Promise<T> => {
    const url = `https://${formatAddress({ host, port })}${path}`;
    const { status, json } = await requestJson({ method: 'GET', url, headers, tls, signal }).catch((error: unknown) => {
      signal.throwIfAborted();
      const { data, message } = toAppError(error);
      // Some BMCs reject a login with an HTML page.
      if (data.reason === 'not-json') throw toFailure(login, 'rejected the login, or does not speak Redfish', '');
      if (data.reason !== 'tls' || insecure) throw toFailure(login, 'did not respond', message);
      throw new AppError('BMC_FAILED', {
        message: `the TLS certificate of the BMC at ${host} is not trusted`,
        hint: 'Add its CA to the trusted CAs of every control plane host, or let Quorate accept any certificate from this BMC.',
      });
    });
    const parsed = schema.safeParse(json);
    if (status === 200 && parsed.success) return parsed.data;
    const failure = status === 401 || status === 403 ? 'rejected the login' : 'sent an unexpected response';
    throw toFailure(login, failure, `status ${status} for ${path}`);
  };
  const paths = systemPath
    ? [systemPath]
    : (await get('/redfish/v1/Systems', SystemsSchema)).Members.map((member) => member['@odata.id']);
  const systems: BmcSystem[] = [];
  for (const path of paths)
    systems.push({ path, hardwareIds: toBmcUuidIds((await get(path, SystemSchema)).UUID ?? '') });
  return systems;
};

const runFenceAgent = (login: BmcLogin, action: PowerState | 'status', call: BmcCall): Promise<ExecResult> => {
  const { protocol, address, port, username, password, insecure, systemPath } = login;
  const common = { action, ipport: port, username };
  // `fence_ipmilan` would put a password on ipmitool's command line, so it gets none. It appends `ipmitool_timeout` to
  // that command line unquoted and after its empty password, which `-E` then replaces.
  const ipmi = { ip: address, lanplus: 1, privlvl: 'operator', ipmitool_timeout: IPMITOOL_TIMING_AND_LOGIN.join(' ') };
  const redfish = {
    ip: address.includes(':') ? `[${address}]` : address,
    password,
    ...(insecure && { ssl_insecure: 1 }),
    ...(systemPath && { systems_uri: systemPath }),
  };
  const options = Object.entries({ ...common, ...(protocol === 'ipmi' ? ipmi : redfish) });
  const input = options.map(([name, value]) => `${name}=${value}\n`).join('');
  return run(login, [protocol === 'ipmi' ? 'fence_ipmilan' : 'fence_redfish'], { ...call, input });
};

const run = (
  { password }: BmcLogin,
  [program, ...args]: readonly [string, ...string[]],
  { searchPath, ...options }: BmcCall & { readonly input?: string },
): Promise<ExecResult> => {
  // The environment has no proxy, because a BMC is on a local network.
  const env = { PATH: `${searchPath}:/usr/sbin`, IPMI_PASSWORD: password };
  return exec(program, args, { ...options, env, timeoutMs: EXEC_TIMEOUT_MS, killsGroup: true }).catch((cause) => {
    if (!isAppError(cause, 'UNSUPPORTED')) throw cause;
    throw new AppError('BMC_FAILED', { message: `${program} is not installed`, hint: INSTALL_HINT });
  });
};

const toFailure = ({ address, password }: BmcLogin, failure: string, output: string): AppError => {
  const line = output.split('\n').findLast((text) => text.trim() !== '' && !text.includes("Please use '-h'")) ?? '';
  const reason = line
    .replaceAll(password, '[redacted]')
    .replace(/^.*ERROR: (Failed: )?/, '')
    .slice(0, MAX_REASON_LENGTH);
  return new AppError('BMC_FAILED', { message: `the BMC at ${address} ${failure}${reason && ` (${reason})`}` });
};
