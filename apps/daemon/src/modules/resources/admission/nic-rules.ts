/**
 * Keeps a developer's VM from impersonating other devices on a bridge network, which projects share with each other and
 * with the hosts. A developer can keep the settings that an operator gave a NIC.
 */
import { type NicRequest, NicRequestSchema } from '@quorate/core/api/vm-spec';
import type { Vm } from '@quorate/core/api/vms';
import { DEFAULT_PROJECT } from '@quorate/core/resources/metadata';
import { toFullName } from '@quorate/core/resources/names';
import { isWithinRange } from '@quorate/core/vms/allowed-addresses';
import { MAX_NICS } from '@quorate/core/vms/vm';
import type { ProjectCall } from '../../../platform/rpc/init';
import { findOrNull } from './route-rules';

type Nic = {
  readonly [Field in 'network' | 'mac' | 'address' | 'antiSpoofing' | 'allowedAddresses']?:
    | NicRequest[Field]
    | undefined;
} & {
  readonly slot?: unknown;
};
type CurrentNics = Vm['status']['nics'];
/** A creation and an update have `spec.nics`, and a restore has `nics`. */
type NicInput = {
  readonly spec?: { readonly nics?: readonly Nic[] | undefined };
  readonly nics?: readonly Nic[] | undefined;
  readonly addNic?: Nic | undefined;
  readonly setNic?: Nic | undefined;
};

/** Accepts every NIC that the routes accept, so a NIC that fails here is rejected by the route's own schema. */
const NicSchema = NicRequestSchema.pick({
  network: true,
  mac: true,
  address: true,
  antiSpoofing: true,
  allowedAddresses: true,
})
  .partial()
  .loose();

const readCurrentNics = async ({ input, services, signal }: ProjectCall): Promise<CurrentNics> =>
  typeof input.name === 'string' ? ((await findOrNull(services.vms.get(input.name, signal)))?.status.nics ?? []) : [];

/** Returns the name that the NIC's network has if it is a bridge network. Bridges take precedence over overlays. */
const getBridgeName = (nic: Nic, current: CurrentNics): string =>
  toFullName(nic.network ?? current.find(({ slot }) => slot === nic.slot)?.network ?? '', DEFAULT_PROJECT);

/** Returns true if the VM already has a NIC without anti-spoofing in the same bridge network. */
const isExempt = (nic: Nic, current: CurrentNics): boolean =>
  current.some(
    ({ network, antiSpoofing, dnsName }) =>
      // Only NICs in overlay networks have a DNS name.
      dnsName === undefined && !antiSpoofing && network === getBridgeName(nic, current),
  );

/** Other devices own the addresses of a bridge network that are outside its range. */
const isOutsideRange = async (nic: Nic, current: CurrentNics, call: ProjectCall): Promise<boolean> => {
  const requested = [nic.address ?? [], nic.allowedAddresses ?? []].flat();
  if (requested.length === 0) return false;
  const name = getBridgeName(nic, current);
  const { items } = await call.services.networks.list(call.signal, ({ fullName }) => fullName === name);
  const { type, range } = items[0]?.spec ?? {};
  if (type !== 'bridge' || range === undefined) return false;
  const granted = current
    .filter(({ network }) => network === name)
    .flatMap(({ address, allowedAddresses = [] }) => [address, ...allowedAddresses]);
  return requested.some((entry) => !granted.includes(entry) && !isWithinRange(entry, range));
};

/** Implements `findRestricted` for the routes that accept NICs. */
export const findRestrictedNicSetting = async (call: ProjectCall): Promise<string | null> => {
  const { spec, nics, addNic, setNic } = call.input;
  const requested = [(spec as NicInput['spec'] | null)?.nics, nics, addNic, setNic]
    .flat()
    .flatMap((nic): Nic[] => [NicSchema.safeParse(nic).data ?? []].flat());
  if (requested.length === 0) return null;
  const current = await readCurrentNics(call);
  // The schemas reject a longer list, and each NIC can cost a request to the nodes.
  for (const nic of requested.slice(0, MAX_NICS + 2)) {
    // This also applies to overlay networks, because a NIC keeps its MAC address when it changes to a bridge.
    if (nic.mac !== undefined && !current.some(({ mac }) => mac === nic.mac)) return 'choosing a MAC address';
    if (nic.antiSpoofing === false && !isExempt(nic, current)) return 'turning off anti-spoofing';
    if (await isOutsideRange(nic, current, call)) return 'an address outside the range of a bridge network';
  }
  return null;
};

/** A new VM cannot keep the settings of an existing VM with its name, such as a VM that a manifest replaces. */
export const findRestrictedSettingOfNewVm = (call: ProjectCall): Promise<string | null> =>
  findRestrictedNicSetting({ ...call, input: { spec: call.input.spec } });

/** Turns on anti-spoofing, which is off by default on a bridge, for the NICs in a developer's request. */
export const withAntiSpoofing = async <Input extends NicInput>(
  input: Input,
  ctx: Pick<ProjectCall, 'services' | 'projects'> & { readonly closing: AbortSignal },
): Promise<Input> => {
  const { spec, nics, addNic, setNic } = input;
  if (!ctx.projects.isRestricted || (spec?.nics ?? nics ?? addNic ?? setNic) === undefined) return input;
  const current = await readCurrentNics({ ...ctx, input, signal: ctx.closing });
  const protect = (nic: Nic): Nic => (isExempt(nic, current) ? nic : { ...nic, antiSpoofing: true });
  return {
    ...input,
    ...(spec?.nics && { spec: { ...spec, nics: spec.nics.map(protect) } }),
    ...(nics && { nics: nics.map(protect) }),
    ...(addNic && { addNic: protect(addNic) }),
    ...(setNic && { setNic: protect(setNic) }),
  };
};
