/** Checks that the change of a device takes no hardware and no grant from a VM. */

import type { ManifestProblem } from '@quorate/core/api/manifests';
import { AppError } from '@quorate/core/errors/app-error';
import { isSameHardware } from '@quorate/core/placement/device-assignment';
import { advice, step } from '@quorate/core/steps/advice';
import { createVmsStore } from '../resources/definitions/vm';
import { toProblem } from './documents';
import type { PlanContext } from './kind-handler';
import { listChanged, type PlanItem } from './plan-resource';

/** Devices are changed after VMs are deleted, but before VMs are changed. A message names no VM, which may be hidden. */
export const findDeviceProblems = async (
  items: readonly PlanItem[],
  { resources, signal, parsing }: PlanContext,
): Promise<ManifestProblem[]> => {
  const updated = listChanged(items, 'Device').filter(({ action }) => action === 'update');
  if (updated.length === 0) return [];
  const deleted = new Set(listChanged(items, 'VM').flatMap(({ action, name }) => (action === 'delete' ? name : [])));
  const reservations = (await createVmsStore(resources).read(signal))
    .all()
    .filter(({ name }) => !deleted.has(name))
    .flatMap(({ value: { spec, node } }) => (spec.devices ?? []).map((device) => ({ ...device, node, vm: spec })));
  const problems: ManifestProblem[] = [];
  for (const { name, document, current, desired } of updated) {
    await parsing.pause();
    const losesAccess = ({ node, vm, ...hardware }: (typeof reservations)[number]): boolean => {
      const isGranted = (device: typeof desired) => device?.spec.projects.includes(vm.project);
      const isMapped = (device: typeof desired) =>
        device?.spec.mappings.some((mapping) => mapping.node === node && isSameHardware(mapping, hardware));
      return [isGranted, isMapped].some((holds) => holds(current) && !holds(desired));
    };
    if (!reservations.some((reservation) => reservation.name === name && losesAccess(reservation))) continue;
    const error = new AppError('IN_USE', {
      message: `a VM uses a mapping or a grant of device ${name} that the document omits`,
      hint: advice`Remove the device from the VM first, in a separate apply. ${step('show-device', name)} lists its VMs.`,
    });
    problems.push(toProblem(error, document, ['spec']));
  }
  return problems;
};
