/** Validates the cloud-init settings of a request and converts them to the settings of a seed. */
import { findInvisibleText } from '@quorate/core/access/password';
import { type CloudInit, MAX_USER_DATA_BYTES } from '@quorate/core/api/cloud-init';
import type { Warning } from '@quorate/core/api/warnings';
import { AppError } from '@quorate/core/errors/app-error';
import { splitKeyLines } from '@quorate/core/vms/authorized-keys';
import type { SeedSettings } from '@quorate/core/vms/seed-calls';
import type { SomeVmSettings } from '@quorate/core/vms/vm-settings';
import type { Parser } from '../../../platform/parsing/parser';
import type { ParsingSession } from '../../../platform/parsing/service';
import { checkConsumer, checkHasLogin, checkKeys, checkOverrides, checkUserName } from './login-checks';
import {
  type CheckedNic,
  checkNetworkConfig,
  correctNetworkConfig,
  NETWORK_CONFIG_INVALID,
  NO_NIC_MATCHED,
} from './network-config';
import { inspectUserData, USER_DATA_INVALID } from './user-data';
import { checkWindowsLogin } from './windows-checks';

type SettingsRequest = Pick<CloudInit, 'user' | 'password' | 'userDataBase64'> & {
  readonly sshKeys?: readonly string[] | undefined;
  readonly userData?: string | null | undefined;
  readonly networkConfig?: string | null | undefined;
};

/**
 * Hashes the password, splits key files into lines, adds the saved keys and encodes the user data.
 *
 * @param vm - Only the profile `windows` keeps the password in plain text.
 * @throws AppError `INVALID_INPUT`.
 */
export const toSeedSettings = async (
  request: SettingsRequest,
  savedKeys: readonly string[],
  vm: SomeVmSettings = {},
): Promise<SeedSettings> => {
  const { user = null, password, sshKeys = [], userData, userDataBase64 = null, networkConfig = null } = request;
  if (userData !== undefined && userDataBase64 !== null)
    throw new AppError('INVALID_INPUT', { message: 'specify either userData or userDataBase64, but not both' });
  if (Buffer.byteLength(userData ?? '') > MAX_USER_DATA_BYTES)
    throw new AppError('INVALID_INPUT', {
      message: 'the user data is larger than 128 KiB',
      hint: 'Compress the user data with gzip.',
    });
  return {
    user,
    passwordHash: password === undefined ? null : await hashPassword(password),
    sshKeys: [...new Set([...sshKeys.flatMap(splitKeyLines), ...savedKeys])],
    userDataBase64: typeof userData === 'string' ? Buffer.from(userData).toString('base64') : userDataBase64,
    networkConfig,
    ...(vm.profile === 'windows' && { isWindows: true, windowsPassword: password }),
  };
};

type CheckOptions = {
  readonly name: string;
  /** Null if the NICs are not known yet. */
  readonly nics: readonly CheckedNic[] | null;
  /** True if these settings are the only way to get a login. */
  readonly needsLogin: boolean;
  readonly allowInvalid?: boolean | undefined;
};

type CheckResult = { readonly settings: SeedSettings; readonly warnings: readonly Warning[] };

/** The problems that are errors unless the request has `allowInvalid`. */
const ERROR_CODES = ['USER_NAME_RESERVED', USER_DATA_INVALID, NETWORK_CONFIG_INVALID, NO_NIC_MATCHED];
const MAX_NETWORK_WARNINGS = 10;

/**
 * Corrects and checks the settings for a VM. Documents are parsed in a parser process.
 *
 * @param getSession - Is called only if there is a document.
 * @returns The settings that the guest must get, and the warnings.
 * @throws AppError `INVALID_INPUT` for settings that the guest would ignore, unless `allowInvalid` is set, and the
 *   errors of the session.
 */
export const checkSeedSettings = async (
  settings: SeedSettings,
  { name, nics, needsLogin, allowInvalid }: CheckOptions,
  getSession: () => Pick<ParsingSession, 'parse'>,
): Promise<CheckResult> => {
  // Unused values are omitted, so that the VMs of a manifest that have the same documents share one parse.
  const options = { name: needsLogin ? name : '', nics: settings.networkConfig === null ? [] : nics, needsLogin };
  const input = { settings, options: { ...options, allowInvalid } };
  if (settings.userDataBase64 === null && settings.networkConfig === null) return seedParser.parse(input);
  return getSession().parse(seedParser, input);
};

export const seedParser: Parser<{ readonly settings: SeedSettings; readonly options: CheckOptions }, CheckResult> = {
  subject: 'the user data or the network configuration',
  parse: ({ settings, options }) => inspectSettings(settings, options),
};

const inspectSettings = (settings: SeedSettings, options: CheckOptions): CheckResult => {
  const { userDataBase64, isWindows } = settings;
  const userData = userDataBase64 === null ? null : inspectUserData(userDataBase64);
  const networkConfig = settings.networkConfig === null ? null : correctNetworkConfig(settings.networkConfig);
  const warnings = [
    ...(isWindows ? checkWindowsLogin(settings, userData) : checkUserName(settings)),
    ...checkKeys(settings),
    ...(userData?.warnings ?? []),
    ...(userData === null || isWindows ? [] : checkOverrides(settings, userData)),
    ...(userData === null ? [] : checkConsumer(settings, userData)),
    ...(networkConfig === null
      ? []
      : checkNetworkConfig(networkConfig, options.nics, { isWindows }).slice(0, MAX_NETWORK_WARNINGS)),
    ...(options.needsLogin ? checkHasLogin(options.name, settings, userData) : []),
  ];
  const error = warnings.find(({ code }) => ERROR_CODES.includes(code));
  if (error === undefined || options.allowInvalid)
    return { settings: { ...settings, userDataBase64: userData?.base64 ?? null, networkConfig }, warnings };
  throw new AppError('INVALID_INPUT', {
    message: error.message,
    hint: 'Correct the file. To use it unchanged, pass --allow-invalid (allowInvalid in the API and in manifests, allow_invalid in OpenTofu).',
    data: { reason: error.code },
  });
};

/** Returns a SHA-512 hash in the format of /etc/shadow. */
const hashPassword = async (password: string): Promise<string> => {
  const invisible = findInvisibleText(password);
  if (invisible !== null) throw new AppError('INVALID_INPUT', { message: `the password ${invisible}` });
  // The library computes a wrong hash for these lengths (findings/unixcrypt-64-bytes.sh), so the user could not sign
  // in.
  if (Buffer.byteLength(password) % 64 === 0)
    throw new AppError('INVALID_INPUT', {
      message: 'passwords whose length is a multiple of 64 bytes are not supported',
      hint: 'Make the password one character shorter.',
    });
  return (await import('unixcrypt')).encrypt(password);
};
