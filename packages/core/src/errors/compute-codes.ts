/** Rows of the error map that are about nodes, pools, networks and machines. */
import type { ErrorRow } from './error-row';

const refused = { http: 409, trpc: 'CONFLICT', exit: 65 } as const;

export const computeRows = {
  NODE_UNREACHABLE: { http: 503, trpc: 'SERVICE_UNAVAILABLE', exit: 69, remedy: 'See that the host runs and reaches the replicas: "quorate node list".' },
  NODE_UNFIT: { ...refused, remedy: 'Choose another node, or give this one what it lacks; the message says what.' },
  QEMU_MISSING: { ...refused, remedy: 'Run "sudo quorated node enable" on that host. The command installs QEMU.' },
  QEMU_FAILED: { http: 502, trpc: 'INTERNAL_SERVER_ERROR', exit: 70, remedy: "The message has QEMU's own words. Correct what they name, and repeat." },
  VM_BUSY: { ...refused, exit: 75, remedy: 'Wait for the job that works on the machine, or cancel it: "quorate vm show".' },
  VM_STATE: { ...refused, remedy: 'The machine cannot do this as it is now; the message says what it takes.' },
  VM_IGNORES_STOP: { ...refused, remedy: 'Shut it down from within, wait longer, or pull its plug: "quorate vm stop --force".' },
  POOL_FULL: {
    http: 507,
    trpc: 'PRECONDITION_FAILED',
    exit: 73,
    remedy: 'Free up space in the pool, choose another ("quorate pool list"), or migrate a VM out of it: "quorate vm move NAME --pool OTHER".',
  },
  POOL_UNUSABLE: { ...refused, exit: 73, remedy: 'See that its directory is there on that host, mounted, and writable for Quorate.' },
  IMAGE_INVALID: { http: 422, trpc: 'BAD_REQUEST', exit: 65, remedy: 'Give a qcow2, raw or ISO file that names no other file.' },
  BACKUP_UNPROVEN: { ...refused, remedy: 'Read what was seen: "quorate vm backup show". Mend the machine if it is the cause, and take another.' },
  BACKUP_UNAUTHENTICATED: {
    ...refused,
    remedy: 'Choose another backup. If you trust this one, an administrator can restore it with "quorate vm backup restore --allow-unauthenticated".',
  },
  IN_USE: { ...refused, remedy: 'Delete or move what uses it first; the message names it.' },
} as const satisfies Record<string, ErrorRow>;
