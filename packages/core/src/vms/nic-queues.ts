/** The queues of a virtio NIC, and whether the host's kernel processes them with vhost-net. */
import * as z from 'zod';

/** Each queue pair needs a kernel thread and two interrupts, and few guests gain from more. */
const MAX_QUEUES = 8;

/**
 * Returns the number of queue pairs of a virtio NIC on a TAP device. The guest sees this number, so it depends only on
 * the vCPUs, which a migration and a memory snapshot preserve. Another formula requires a new hardware version.
 */
export const getQueueCount = (cpus: number): number => Math.min(cpus, MAX_QUEUES);

const VHOST_PROBLEMS = {
  emulated: 'the VM runs without KVM',
  'no-device': 'the host has no usable /dev/vhost-net; run "modprobe vhost_net" there',
  'no-permission': "the host's agent may not open /dev/vhost-net",
  'hot-plug-failed': 'the host could not pass the devices to the running VM; reboot the VM',
  'user-networking': 'the host has no network service',
} as const;

export const VhostProblemSchema = z.enum(Object.keys(VHOST_PROBLEMS) as (keyof typeof VHOST_PROBLEMS)[]);
export type VhostProblem = z.infer<typeof VhostProblemSchema>;

/** How a virtio NIC of a running VM works. */
export const NicDataPathSchema = z.object({
  queues: z.number().int().positive().describe('Number of queue pairs.'),
  vhostProblem: VhostProblemSchema.optional().describe('Why QEMU processes the queues instead of vhost-net.'),
});
export type NicDataPath = z.infer<typeof NicDataPathSchema>;

/** Formats a data path for users, for example as "4 queues with vhost-net". */
export const describeDataPath = ({ queues, vhostProblem }: NicDataPath): string => {
  const count = queues === 1 ? '1 queue' : `${queues} queues`;
  return vhostProblem === undefined
    ? `${count} with vhost-net`
    : `${count} without vhost-net (${VHOST_PROBLEMS[vhostProblem]})`;
};
