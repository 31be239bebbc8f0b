/** API schemas for security groups, shared by the daemon, the CLI and the dashboard. */

import * as z from 'zod';
import { SecurityGroupSpecSchema } from '../networks/security-rules';
import { advice, step } from '../steps/advice';
import { defineKind, type ResourceOf } from './resources';

export const securityGroupKind = defineKind({
  kind: 'SecurityGroup',
  plural: 'security-groups',
  noun: 'security group',
  command: 'network security-group',
  scope: 'project',
  restoreRejection: advice`changes the firewall of running VMs; use ${step('create-security-group')} instead`,
  example: {
    name: 'db',
    spec: { selector: 'app=db', inbound: [{ protocol: 'any', peer: { type: 'network' } }] },
  },
  spec: SecurityGroupSpecSchema,
  responseSpec: SecurityGroupSpecSchema,
  status: {
    /** The VMs that the selector matches. `warning` says why the rules do not cover all traffic of a VM. */
    vms: z.array(z.object({ name: z.string(), node: z.string(), warning: z.string().nullable() })),
  },
});
export type SecurityGroup = ResourceOf<typeof securityGroupKind>;
