/**
 * Resolves the conflicts between a signed copy and the other records. After a restore, a record can hold a name, an
 * address or a port that was later given to another VM. A confirmed record keeps it, and an unconfirmed one loses it.
 */

import { AppError } from '@quorate/core/errors/app-error';
import { toVmSubject } from '@quorate/core/events/event';
import { ipv4ToNumber } from '@quorate/core/networks/network';
import { assignSlots } from '@quorate/core/networks/nic-options';
import { getLocalName, toFullName } from '@quorate/core/resources/names';
import { getSlot, type VmNic, type VmSpec } from '@quorate/core/vms/vm';
import type { VmRecord, VmResource } from '../../resources/definitions/vm';
import type { VmsDeps } from './deps';
import type { VerifiedVm } from './vm-signature';

type PlacedSpec = Pick<VmRecord, 'node' | 'spec'>;

/**
 * Takes what the signed VM needs from unconfirmed records, each in its own transaction.
 *
 * @param current - The VM's own record, if it has one.
 * @returns The spec to record, without what confirmed records hold, and the guard for its transaction. `notes` has
 *   one sentence for each difference from the signed spec.
 * @throws AppError `CONFLICT` if no name is free, and the errors of etcd.
 */
export const resolveConflicts = async (
  deps: VmsDeps,
  { signed, current }: { readonly signed: VerifiedVm; readonly current: VmRecord | undefined },
  signal: AbortSignal,
) => {
  for (;;) {
    const { allocationGuard: guard } = await deps.store.inventory(signal);
    const rivals = findRivals(deps, signed, current);
    const older = rivals.find(({ value }) => value.unconfirmedAbove !== undefined);
    if (older !== undefined) {
      await displace(deps, { older, signed }, signal);
      continue;
    }
    const { node } = signed;
    let spec = rivals.reduce((kept, rival) => withoutConflicts({ node, spec: kept }, rival.value), signed.spec);
    const notes = spec === signed.spec ? [] : [describeLostNics(spec)];
    if (isTaken(deps, spec)) {
      notes.push(`Another VM has the name ${spec.name}.`);
      spec = { ...spec, name: current?.spec.project === spec.project ? current.spec.name : findFreeName(deps, spec) };
    }
    return { spec, guard, notes };
  }
};

/** The failure of an earlier job can name the old project, and a manifest set would prune a VM with a new name. */
export const withoutOldName = ({ metadata, ...record }: VmRecord): VmRecord => ({
  ...record,
  metadata: { ...metadata, createdBySet: undefined },
  change: undefined,
  task: null,
});

const isTaken = ({ store: { cache } }: VmsDeps, { id, name }: Pick<VmSpec, 'id' | 'name'>): boolean =>
  (cache.get(name)?.value.spec.id ?? id) !== id || cache.unreadable().includes(name);

const findFreeName = (deps: VmsDeps, { id, name, project }: VmSpec): string => {
  const free = [`${getLocalName(name).slice(0, 30)}-${id.slice(0, 8)}`, `vm-${id}`]
    .map((localName) => toFullName(localName, project))
    .find((candidate) => !isTaken(deps, { id, name: candidate }));
  if (free !== undefined) return free;
  throw new AppError('CONFLICT', { message: `no free name was found for VM ${name}` });
};

const describeLostNics = ({ name }: VmSpec): string =>
  `VM ${name} lost the NICs and port forwards whose addresses or ports belong to another VM.`;

/** Returns the cached records of other VMs that conflict with the signed VM. */
const findRivals = ({ allocations, store }: VmsDeps, signed: PlacedSpec, current: VmRecord | undefined) => {
  const { addresses } = allocations;
  const { cache } = store;
  const { id, name, nics } = signed.spec;
  const getHolders = ({ network, address }: VmNic) =>
    (address === null ? undefined : addresses.getHolders(network.name)?.get(ipv4ToNumber(address))) ?? [];
  const holders = [name, ...nics.flatMap(getHolders).map((holder) => holder.name)];
  const ports = nics.flatMap(({ forwards }) => forwards.map(({ hostPort }) => String(hostPort)));
  // MAC addresses are random unless a user chooses them, so all records are rarely searched.
  const ownMacs = current?.spec.nics.map(({ mac }) => mac) ?? [];
  const hasTakenMac = nics.some(({ mac }) => !ownMacs.includes(mac) && addresses.hasMac(mac));
  const candidates = hasTakenMac
    ? cache.all()
    : [...holders.flatMap((holder) => cache.get(holder) ?? []), ...ports.flatMap((port) => cache.find('port', port))];
  return [...new Set(candidates)].filter(
    ({ value }) => value.spec.id !== id && (value.spec.name === name || withoutConflicts(value, signed) !== value.spec),
  );
};

/** Returns the loser's spec without the NICs and port forwards that the winner needs, or the same object if none. */
const withoutConflicts = ({ node, spec }: PlacedSpec, winner: PlacedSpec): VmSpec => {
  const isShared = ({ mac, address, network }: VmNic): boolean =>
    winner.spec.nics.some(
      (nic) => nic.mac === mac || (address !== null && nic.address === address && nic.network.name === network.name),
    );
  const takenPorts = winner.node === node ? winner.spec.nics.flatMap(({ forwards }) => forwards) : [];
  const keepForwards = ({ forwards }: VmNic) =>
    forwards.filter((own) => !takenPorts.some((it) => it.hostPort === own.hostPort && it.protocol === own.protocol));
  if (spec.nics.every((nic) => !isShared(nic) && keepForwards(nic).length === nic.forwards.length)) return spec;
  const kept = spec.nics.flatMap((nic, index) => (isShared(nic) ? [] : [{ nic, slot: getSlot(nic, index) }]));
  const slots = assignSlots(kept.map(({ slot }) => slot));
  const nics = kept.map(({ nic }, index) => ({ ...nic, slot: slots[index]?.slot, forwards: keepForwards(nic) }));
  return { ...spec, nics };
};

/** If the older VM still exists, the signed copy on its node later gives the VM its current name and NICs. */
const displace = async (
  deps: VmsDeps,
  { older, signed }: { readonly older: VmResource; readonly signed: VerifiedVm },
  signal: AbortSignal,
): Promise<void> => {
  const plan = async (found: VmResource | null) => {
    if (found?.modRevision !== older.modRevision) return null;
    const { compares, then } = (await deps.store.inventory(signal)).allocationGuard;
    const record = found.value;
    const kept = withoutConflicts(record, signed);
    const isRenamed = found.name === signed.spec.name;
    const spec = isRenamed ? { ...kept, name: findFreeName(deps, kept) } : kept;
    const detail = [
      ...(isRenamed ? [`VM ${found.name} was renamed to ${spec.name}, because a newer VM has its name.`] : []),
      ...(kept === record.spec ? [] : [describeLostNics(spec)]),
    ].join(' ');
    const type = isRenamed ? 'vm.renamed' : 'vm.adopted';
    const event = await deps.events.toPut({ type, ...toVmSubject(spec), detail }, signal);
    return { record: { ...(isRenamed ? withoutOldName(record) : record), spec }, compares, then: [...then, event] };
  };
  await deps.store.modify(older.name, plan, { signal });
};
