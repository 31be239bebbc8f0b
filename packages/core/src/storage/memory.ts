/** Sizes the memory of Ceph's daemons on a host that also runs VMs. */
import { GIB } from '../units';

/** Ceph's default for `osd_memory_target`, and the smallest value that Quorate uses. Ceph rejects less than 896 MiB. */
const MAX_OSD_TARGET_BYTES = 4 * GIB;
const MIN_OSD_TARGET_BYTES = GIB;
/** Any storage host can get a monitor and a manager. The monitor's caches are limited to half of this. */
export const MONITOR_MEMORY_BYTES = GIB;
/** An OSD can exceed its target. Ceph's hardware recommendations advise a margin of 20%. */
const OSD_MARGIN = 1.2;

/** Returns `osd_memory_target` in bytes. A host's OSDs together aim for an eighth of its memory. */
export const planOsdMemory = (hostMemoryBytes: number, osdCount: number): number =>
  Math.floor(
    Math.min(MAX_OSD_TARGET_BYTES, Math.max(MIN_OSD_TARGET_BYTES, hostMemoryBytes / 8 / Math.max(1, osdCount))),
  );

/** Returns the bytes of a storage host's memory that VMs must not get. */
export const getReservedMemory = (hostMemoryBytes: number, osdCount: number): number =>
  MONITOR_MEMORY_BYTES + Math.ceil(osdCount * planOsdMemory(hostMemoryBytes, osdCount) * OSD_MARGIN);
