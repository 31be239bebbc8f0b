/** Sends the hardware that VMs have reserved to their hosts, which do not know the devices of a stopped VM. */
import { HOST_CALLS } from '@quorate/core/hosts/protocol';
import { z } from 'zod';
import type { Resources } from '../../../platform/resources/resource-store';
import { createVmsStore } from '../../compute/definitions/vm';
import type { HostCalls } from '../definitions/calls';

/**
 * Fills in the field `reserved` of every call that has it, so that no feature can offer or erase the disk of a VM's
 * device. Such a call also throws the errors of an etcd read.
 */
export const withReservations =
  (calls: HostCalls, resources: Resources): HostCalls =>
  (host) => ({
    call: async (name, input, signal) => {
      const schema: z.ZodType = HOST_CALLS[name].input;
      if (!(schema instanceof z.ZodObject && 'reserved' in schema.shape)) return calls(host).call(name, input, signal);
      const reserved = (await createVmsStore(resources).read(signal))
        .find('node', host)
        .flatMap(({ value: { spec } }) => (spec.devices ?? []).map((selector) => ({ vm: spec.name, selector })));
      return calls(host).call(name, { ...input, reserved }, signal);
    },
  });
