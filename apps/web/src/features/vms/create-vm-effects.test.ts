import { loadBalancerKind } from '@quorate/core/api/load-balancers';
import { vmBackupPolicyKind } from '@quorate/core/api/vm-backup-policies';
import { describe, expect, it } from 'vitest';
import {
  describeLabelEffects,
  type PlannedVm,
  predictBackupPolicies,
  predictLoadBalancers,
  predictSecurityGroups,
} from './create-vm-effects';

const overlay = { network: { name: 'default', type: 'overlay' }, securityGroups: false } as const;
const bridge = { network: { name: 'lan', type: 'bridge' }, securityGroups: false } as const;
const vm: PlannedVm = { project: 'default', labels: { app: 'web' }, isolated: false, nics: [overlay] };
const named = <Spec>(fullName: string, spec: Spec, project = 'default') => ({ metadata: { fullName, project }, spec });

describe('the summary of a new VM', () => {
  it('counts only the security groups that will filter its traffic', () => {
    const spec = { selector: 'app=web', inbound: [], outbound: null };
    const groups = [named('web', spec), named('web.shop', spec, 'shop'), named('open', { ...spec, inbound: null })];
    expect(predictSecurityGroups(groups, vm)).toEqual({ names: ['web'], warning: null });
    expect(predictSecurityGroups(groups, { ...vm, nics: [bridge] })).toEqual({
      names: [],
      warning: expect.stringContaining('Traffic in lan will not be filtered'),
    });
    expect(predictSecurityGroups(groups, { ...vm, labels: {} }).warning).toContain('accept all traffic');
  });

  it('counts a load balancer only if the VM is in its network and is not isolated', () => {
    const balancers = [named('shop', loadBalancerKind.spec.parse({ port: 80, selector: 'app=web' }))];
    expect(predictLoadBalancers(balancers, vm).names).toEqual(['shop']);
    expect(predictLoadBalancers(balancers, { ...vm, nics: [bridge] }).names).toEqual([]);
    expect(predictLoadBalancers(balancers, { ...vm, isolated: true }).names).toEqual([]);
  });

  it('does not count a paused backup policy, or the policy of another project', () => {
    const spec = vmBackupPolicyKind.spec.parse({ selector: '', schedule: { cron: '0 3 * * *' } });
    const policies = [named('paused', { ...spec, isPaused: true }), named('all.shop', spec, 'shop')];
    expect(predictBackupPolicies(policies, vm)).toEqual({ names: [], warning: expect.stringContaining('paused') });
    expect(predictBackupPolicies([named('all', spec)], vm)).toEqual({ names: ['all'], warning: null });
  });

  it('names the load balancers and security groups that a change of labels affects', () => {
    const resources = {
      balancers: [named('shop', { selector: 'app=web' }), named('web.shop', { selector: 'app=web' }, 'shop')],
      groups: [named('db', { selector: 'app=db' }), named('all', { selector: '' })],
    };
    const change = { project: 'default', before: { app: 'db' }, after: { app: 'web' } };
    expect(describeLabelEffects(resources, change)).toBe(
      'adds the VM to load balancer shop, and removes the VM from security group db',
    );
    expect(describeLabelEffects(resources, { ...change, after: { app: 'db', backup: 'daily' } })).toBeNull();
  });
});
