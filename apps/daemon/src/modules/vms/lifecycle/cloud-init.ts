/** Plans and writes the cloud-init seed of a new VM, and changes the cloud-init settings of an existing VM. */

import { randomBytes } from 'node:crypto';
import type { CheckCloudInitInput, SetCloudInitInput } from '@quorate/core/api/cloud-init';
import { TINY_IMAGE } from '@quorate/core/api/images';
import type { VmRequestSpec } from '@quorate/core/api/vm-spec';
import type { VmTask } from '@quorate/core/api/vms';
import { toWarning, type Warning } from '@quorate/core/api/warnings';
import { AppError } from '@quorate/core/errors/app-error';
import { advice, step } from '@quorate/core/steps/advice';
import { volumeCalls } from '@quorate/core/storage/pool-calls';
import { SeedChangeSchema, type SeedSettings, seedCalls } from '@quorate/core/vms/seed-calls';
import { getVolumePrefix, type VmNic, type VmSpec } from '@quorate/core/vms/vm';
import { FALLBACK_USER } from '@quorate/core/vms/vm-defaults';
import type { SomeVmSettings } from '@quorate/core/vms/vm-settings';
import { findIgnitionConfig, IGNITION_USER } from '@quorate/qemu/ignition';
import { digestSecrets, SeedDigestsSchema } from '../../resources/definitions/seed-digests';
import type { VmRecord } from '../../resources/definitions/vm';
import { checkSeedSettings, toSeedSettings } from '../cloud-init/settings';
import type { VmsDeps } from '../state/deps';
import { createOperationFactory, type Plan } from '../state/operation';
import { requireStopped } from '../state/queries';
import {
  changeNode,
  commitIfReachable,
  defineTaskHandler,
  failIfRejected,
  hasChangedNode,
  type TaskHandler,
} from '../state/task-handler';
import type { RequestContext, TaskContext } from '../state/tasks';

/**
 * This test image reads the user, the password, the SSH keys and a shell script from its seed, but has no cloud-init.
 */
const TINY_LINUX_IMAGE = 'tiny-linux';
/** The values of the secret settings that the request for a new VM omits. */
const NO_SECRETS = { sshKeys: [], userData: null, networkConfig: null };

type NewSeedRequest = {
  readonly id: string;
  readonly name: string;
  readonly cloudInit: VmRequestSpec['cloudInit'];
  /** The disk image, or null for an empty disk. `defaults.user` is the user that the image creates. */
  readonly image: { readonly name: string; readonly defaults?: { readonly user?: string | undefined } } | null;
  readonly nics: readonly VmNic[];
  readonly settings: SomeVmSettings;
};

/**
 * Plans the seed of a new VM. Every cloud image gets a seed, because it would otherwise configure no network and would
 * not grow its partition.
 *
 * @returns `summary` is for the VM's spec, and is undefined if the VM needs no seed. `payload` is for the job, and
 *   all its fields are secret.
 * @throws AppError `INVALID_INPUT`.
 */
export const planNewSeed = async (deps: VmsDeps, request: NewSeedRequest, context: RequestContext) => {
  const { id, name, cloudInit, image, nics } = request;
  const isCloudImage = image !== null && image.name !== TINY_IMAGE;
  const hasCloudInit = isCloudImage && image.name !== TINY_LINUX_IMAGE;
  const usesSavedKeys = cloudInit?.useSavedKeys ?? (isCloudImage && !cloudInit?.sshKeys?.length);
  const savedKeys = usesSavedKeys ? await deps.sshKeys.getKeyLines(context.actor, context.signal) : [];
  const requested = await toSeedSettings(cloudInit ?? {}, savedKeys, request.settings);
  // Without credentials, naming a user would only lock that user's password or override the user data.
  const defaultUser = hasCredentials(requested) ? (image?.defaults?.user ?? FALLBACK_USER) : null;
  const options = { ...cloudInit, name, nics, needsLogin: hasCloudInit };
  const checked = await checkSeedSettings({ ...requested, user: requested.user ?? defaultUser }, options, () =>
    deps.parsing.open(context.actor, context.signal),
  );
  // Images with Ignition have their own default account.
  const ignitionUser = findIgnitionConfig(checked.settings.userDataBase64) && (image?.defaults?.user ?? IGNITION_USER);
  const settings = { ...checked.settings, user: requested.user ?? ignitionUser ?? defaultUser };
  requireSupportedByImage(image?.name, settings);

  const warnings = [...checked.warnings];
  const isRequested =
    hasCredentials(requested) || Boolean(requested.user ?? requested.userDataBase64 ?? requested.networkConfig);
  if (isRequested && !isCloudImage) warnings.push(noCloudImageWarning(name));
  const summary: VmSpec['cloudInit'] = {
    hasUserData: settings.userDataBase64 !== null,
    hasNetworkConfig: settings.networkConfig !== null,
  };
  return {
    summary: isCloudImage || isRequested ? summary : undefined,
    user: settings.user ?? undefined,
    payload: { seedSettings: settings },
    digests: cloudInit && digestSecrets({ ...NO_SECRETS, ...cloudInit }, id, deps.clusterKey()),
    warnings,
  };
};

const hasCredentials = ({ passwordHash, sshKeys }: SeedSettings): boolean =>
  passwordHash !== null || sshKeys.length > 0;

const noCloudImageWarning = (name: string): Warning => ({
  code: 'CLOUD_INIT_UNUSED',
  message: `VM ${name} does not use a cloud image. Its user, password, SSH keys and user data take effect only if the guest or its installer reads them, for example with cloud-init or Ignition.`,
});

/** Throws `INVALID_INPUT` if the image is known to ignore the user data or the network configuration. */
export const requireSupportedByImage = (image: string | null | undefined, settings: SeedSettings): void => {
  if (image !== TINY_LINUX_IMAGE) return;
  const { userDataBase64, networkConfig } = settings;
  if (networkConfig === null && (userDataBase64 === null || atob(userDataBase64).startsWith('#!/bin/sh'))) return;
  throw new AppError('INVALID_INPUT', {
    message: 'the image tiny-linux has no cloud-init, so it cannot use this user data or network configuration',
    hint: 'Use a cloud image, or specify only a user, a password, SSH keys and a "#!/bin/sh" script.',
  });
};

/** Writes the seed of a new VM, if it has one. */
export const writeNewSeed = async (
  { record: { spec }, call }: TaskContext,
  settings: Partial<SeedSettings> = {},
): Promise<void> => {
  if (spec.seed !== null) await call(seedCalls.create, { vm: spec, settings });
};

/** Writes a seed without settings, if `spec` has one, for disks that may already have booted without that seed. */
export const writeSeedForExistingGuest = async ({ call }: TaskContext, spec: VmSpec): Promise<void> => {
  if (spec.seed !== null) await call(seedCalls.create, { vm: spec, settings: {}, hasExistingGuest: true });
};

const windowsRerunWarning = (name: string): Warning => ({
  code: 'WINDOWS_SETUP_REPEATED',
  message: `Cloudbase-Init runs the user data of VM ${name} again only in a copy, or if the guest has neither shut down nor run for 15 minutes yet. A copy of a VM that has not applied its password yet needs a password reset.`,
});

/** Returns the warnings about the seed of a VM whose NICs are new or have changed. */
export const getSeedNetworkWarnings = ({ name, cloudInit, profile, seed }: VmSpec): Warning[] => {
  const message = advice`VM ${name} has a custom network configuration, and Quorate updates only the MACs in that configuration. Check its addresses and interfaces, or run ${step('edit-cloud-init', name, '--no-network-config')}.`;
  return [
    ...(cloudInit?.hasNetworkConfig ? [toWarning('NETWORK_CONFIG_MISMATCH', message)] : []),
    ...(profile === 'windows' && seed !== null ? [windowsRerunWarning(name)] : []),
  ];
};

/** Returns the warnings about the seed of a new clone. */
export const getClonedSeedWarnings = (spec: VmSpec): Warning[] => {
  const message = `If the custom network configuration has static addresses, VM ${spec.name} does not get it, and Quorate configures the NICs instead.`;
  return getSeedNetworkWarnings(spec).map((warning) =>
    warning.code === 'NETWORK_CONFIG_MISMATCH' ? toWarning(warning.code, message) : warning,
  );
};

/** A seed has the login in the form for Windows or for other guests, and a password's hash cannot be converted. */
export const getSeedProfileWarnings = (before: VmSpec, { name, profile, seed }: VmSpec): Warning[] => {
  const message = advice`The cloud-init login of VM ${name} was written for its previous profile. Set the user and the password again with ${step('edit-cloud-init', name)}.`;
  const hasOtherForm = (before.profile === 'windows') !== (profile === 'windows');
  return seed !== null && hasOtherForm ? [toWarning('SEED_OF_OTHER_PROFILE', message)] : [];
};

/**
 * Creates the API method that changes a VM's cloud-init settings. A VM without a seed gets one. The method throws
 * `NOT_FOUND`, `VM_BUSY` or `INVALID_INPUT`.
 */
export const createCloudInitOperation =
  (deps: VmsDeps) =>
  (input: SetCloudInitInput, context: RequestContext): Promise<VmTask> =>
    createOperationFactory(deps)('vm.cloud-init', (record) => planChange(deps, { record, input }, context))(
      input,
      context,
    );

/** Creates the API method that validates settings without a VM. The method throws `INVALID_INPUT`. */
export const createCloudInitCheck =
  ({ parsing }: VmsDeps) =>
  async ({ name, ...input }: CheckCloudInitInput, { actor, signal }: Pick<RequestContext, 'actor' | 'signal'>) => {
    const options = { name, nics: null, needsLogin: false, allowInvalid: input.allowInvalid };
    const settings = await toSeedSettings(input, []);
    const { warnings } = await checkSeedSettings(settings, options, () => parsing.open(actor, signal));
    return { warnings: [...warnings] };
  };

const planChange = async (
  deps: VmsDeps,
  { record, input }: { readonly record: VmRecord; readonly input: SetCloudInitInput },
  { actor, signal }: RequestContext,
): Promise<Plan> => {
  const { spec } = record;
  const savedKeys = input.useSavedKeys ? await deps.sshKeys.getKeyLines(actor, signal) : [];
  if (input.useSavedKeys && savedKeys.length === 0)
    throw new AppError('INVALID_INPUT', {
      message: 'you have no saved SSH keys',
      hint: advice`Save a key with ${step('add-ssh-key', null, 'NAME FILE')}.`,
    });
  const requested = await toSeedSettings(input, savedKeys, spec);
  if (hasCredentials(requested)) requested.user ??= await findFirstUser(deps, spec, signal);
  const options = { ...input, nics: spec.nics, needsLogin: false };
  const { settings, ...checked } = await checkSeedSettings(requested, options, () => deps.parsing.open(actor, signal));
  if (settings.isWindows && hasCredentials(settings) && (settings.user ?? spec.loginUser) === undefined)
    throw new AppError('INVALID_INPUT', {
      message: `the Windows user of VM ${spec.name} is not known`,
      hint: 'Specify the user that gets the password or the SSH keys.',
    });
  const change = {
    ...(settings.user !== null && { user: settings.user }),
    ...(settings.passwordHash !== null && {
      passwordHash: settings.passwordHash,
      windowsPassword: settings.windowsPassword,
    }),
    ...((input.sshKeys !== undefined || input.useSavedKeys) && { sshKeys: settings.sshKeys }),
    ...((input.userData !== undefined || input.userDataBase64) && { userDataBase64: settings.userDataBase64 }),
    ...(input.networkConfig !== undefined && { networkConfig: settings.networkConfig }),
  };
  if (Object.keys(change).length === 0)
    throw new AppError('INVALID_INPUT', {
      message: 'no changes were specified',
      hint: 'Specify a password, SSH keys, a user, user data or a network configuration.',
    });
  // A new seed adds a device, which a running QEMU process and its migration target would not agree on.
  if (spec.seed === null) await requireStopped(deps, { record, to: 'give it a cloud-init seed' }, signal);
  const image = spec.disks[0]?.image;
  requireSupportedByImage(image, settings);
  const warnings = [...checked.warnings];
  if (spec.seed === null || image === TINY_IMAGE) warnings.push(noCloudImageWarning(spec.name));
  if (change.sshKeys?.length === 0)
    warnings.push({ code: 'NO_LOGIN', message: 'The guest will have no SSH key from Quorate after its next start.' });
  warnings.push(...getOneTimeStepWarnings(spec, settings));
  const digests = digestSecrets(input, spec.id, deps.clusterKey());
  const payload = {
    change: { ...change, isWindows: spec.profile === 'windows', id: randomBytes(8).toString('hex') },
    digests,
  };
  return { payload, secrets: Object.keys(payload), warnings };
};

/** Returns a warning that says which one-time steps the guest runs after a change. */
const getOneTimeStepWarnings = ({ name, seed }: VmSpec, { userDataBase64, isWindows }: SeedSettings): Warning[] => {
  if (isWindows) return [windowsRerunWarning(name)];
  if (findIgnitionConfig(userDataBase64) !== null) {
    const message =
      'If the guest has already booted, Ignition does not run again. To apply the configuration, create a new VM.';
    return [{ code: 'USER_DATA_ALREADY_RUN', message }];
  }
  if (seed === null) {
    const userData =
      ' The one-time steps of the user data, such as "runcmd", run once, even if the guest has booted before. Its "users" and "groups" are skipped if you also specify a user, SSH keys or a password for an account that exists.';
    const message = `VM ${name} gets its first cloud-init seed. At the next start, cloud-init replaces the network configuration that it wrote earlier. The guest keeps its host name, SSH host keys and accounts.${userDataBase64 === null ? '' : userData}`;
    return [{ code: 'CLOUD_INIT_FIRST_SEED', message }];
  }
  const message =
    'If the guest has already booted with a seed from Quorate, cloud-init does not repeat the steps that run once, such as "runcmd".';
  return userDataBase64 === null ? [] : [{ code: 'USER_DATA_ALREADY_RUN', message }];
};

/** Returns the image's user for a VM that was created without a user. Null keeps the user that the seed has. */
const findFirstUser = async ({ pools }: VmsDeps, spec: VmSpec, signal: AbortSignal): Promise<string | null> => {
  const image = spec.disks[0]?.image;
  // A restored VM may have a user that its record does not name. Such a VM has no summary until its first change.
  const isUserKnown = spec.cloudInit !== undefined && spec.cloudInit.changeId === undefined;
  if (!isUserKnown || spec.loginUser !== undefined || !image) return null;
  return (await pools.image(image, signal)).defaults.user ?? null;
};

const nameNewSeed = (spec: VmSpec): VmSpec['seed'] => {
  const pool = spec.disks[0]?.volume.pool;
  return pool ? { pool, name: `${getVolumePrefix(spec)}-seed.raw`, format: 'raw' } : null;
};

/** Creates the job handler that writes changed cloud-init settings to a VM's seed. */
export const createCloudInitHandler = (deps: VmsDeps): TaskHandler =>
  defineTaskHandler(deps, {
    kind: 'vm.cloud-init',
    shape: { change: SeedChangeSchema, digests: SeedDigestsSchema },
    work: async ({ change, digests }, task) => {
      const { record, fenced, call } = task;
      const { seed, cloudInit: before } = record.spec;
      const isSet = (value: string | null | undefined, wasSet = false) =>
        value === undefined ? wasSet : value !== null;
      const spec: VmSpec = {
        ...record.spec,
        seed: seed ?? nameNewSeed(record.spec),
        loginUser: change.user ?? record.spec.loginUser,
        cloudInit: {
          hasUserData: isSet(change.userDataBase64, before?.hasUserData),
          hasNetworkConfig: isSet(change.networkConfig, before?.hasNetworkConfig),
          changeId: change.id,
        },
      };
      if (seed === null) await changeNode(task, () => writeSeedForExistingGuest(task, spec));
      await commitIfReachable(task);
      await failIfRejected(task, { then: 'undo' }, call(seedCalls.change, { ...fenced, spec, change }));
      return (current) => ({ ...current, spec, seedDigests: { ...current.seedDigests, ...digests } });
    },
    undo: async (_, task) => {
      const volume = task.record.spec.seed === null ? nameNewSeed(task.record.spec) : null;
      if (volume !== null && (await hasChangedNode(task))) await task.call(volumeCalls.remove, { volume });
      return undefined;
    },
  });
