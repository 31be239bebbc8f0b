/** API schemas for unmanaged VMs: VMs that a node has, but that the cluster does not adopt automatically. */
import * as z from 'zod';
import { LabelsSchema } from '../resources/metadata';
import { ComputeNameSchema, PROCESS_STATES, VmIdSchema } from '../vms/vm';
import { nodeKind } from './nodes';
import { PlanVmMoveInputSchema } from './vm-move';

const UnmanagedReasonSchema = z.enum([
  'unsigned',
  'invalid-signature',
  'other-node',
  'deleted',
  'project-replaced',
  'duplicate',
]);
export type UnmanagedReason = z.infer<typeof UnmanagedReasonSchema>;

/** Explains each reason in one sentence. */
export const UNMANAGED_REASON_TEXTS: Readonly<Record<UnmanagedReason, string>> = {
  unsigned: 'The node has no signed record of the VM.',
  'invalid-signature': 'The record was modified, or was signed by another cluster or with a lost cluster key.',
  'other-node': 'The record was signed for another node.',
  deleted: 'The VM was deleted.',
  'project-replaced': "Another project now has the name of the VM's project.",
  duplicate: 'The cluster has a record of this VM on another node.',
};

/** All fields except `node` and `reason` are what the node reports, and are not verified. */
const UnmanagedVmSchema = z.object({
  id: z.string(),
  node: z.string(),
  reason: UnmanagedReasonSchema,
  /** The full name, which includes the project. */
  name: z.string(),
  state: z.enum(PROCESS_STATES),
  cpus: z.number(),
  memoryBytes: z.number(),
  /** The volumes of the VM, as `POOL/VOLUME`. */
  volumes: z.array(z.string()),
  /** The ID of the VM backup from which the VM is still being restored. */
  backup: z.string().optional(),
  nics: z.array(z.object({ slot: z.number().int(), network: z.string() })),
});
export type UnmanagedVm = z.infer<typeof UnmanagedVmSchema>;

export const ListUnmanagedVmsOutputSchema = z.object({ items: z.array(UnmanagedVmSchema) });

const UnmanagedVmRefSchema = z.object({
  node: nodeKind.namedSchema.shape.name.describe('The node that has the VM.'),
  id: VmIdSchema.describe('ID of the VM.'),
});

export const AdoptVmInputSchema = UnmanagedVmRefSchema.extend({
  toProject: PlanVmMoveInputSchema.shape.toProject.describe('The project that gets the VM.'),
  newName: ComputeNameSchema.optional().describe('Name of the VM in that project. Default: its name on the node.'),
  labels: LabelsSchema.optional().describe('Labels of the VM. Default: its signed labels, if the signature is valid.'),
  nics: PlanVmMoveInputSchema.shape.nics,
});
export type AdoptVmInput = z.output<typeof AdoptVmInputSchema>;

export const DiscardVmInputSchema = UnmanagedVmRefSchema.extend({
  confirm: z.string().optional().describe('Must be the ID of the VM.'),
});
export type DiscardVmInput = z.output<typeof DiscardVmInputSchema>;

export const DiscardVmOutputSchema = UnmanagedVmSchema.pick({ id: true, node: true });
