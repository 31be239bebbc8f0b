/**
 * The environment variables for daemons in the lab, drills and benchmarks. They match those of an installed daemon:
 * deploy/quorated.service sets the same values, and the container image copies them from there. The daemon cannot set
 * them itself, because glibc reads them before its first allocation.
 */
export const DAEMON_ENV = {
  // Use one malloc arena for all threads, instead of one for each thread that is briefly busy during startup.
  MALLOC_ARENA_MAX: '1',
  // Return large allocations to the kernel as soon as they are freed. Both thresholds are set because glibc otherwise
  // raises them at run time. Do not lower them: V8's parser allocates 32 KiB chunks, and a system call for each chunk
  // added up to 0.1 s to startup.
  MALLOC_MMAP_THRESHOLD_: '65536',
  MALLOC_TRIM_THRESHOLD_: '65536',
} as const;
