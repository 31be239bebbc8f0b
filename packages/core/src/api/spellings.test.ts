// The API and manifests share these schemas, and store one canonical form of each value.
import { expect, it } from 'vitest';
import { LoadBalancerSpecSchema } from '../networks/load-balancer';
import { parseSecurityRule, SecurityGroupSpecSchema } from '../networks/security-rules';
import { ProjectSpecSchema } from '../projects/project';
import { Sha256Schema } from '../text/checksums';
import { NicRequestSchema, VmRequestSpecSchema } from './vm-spec';

const parseMac = (mac: string) => NicRequestSchema.safeParse({ network: 'lan', mac }).data?.mac;
const parsePorts = (ports: unknown[]) =>
  SecurityGroupSpecSchema.safeParse({ selector: '', inbound: [{ protocol: 'tcp', ports, peer: { type: 'any' } }] }).data
    ?.inbound?.[0]?.ports;

it.each(['00:50:56:AB:CD:EF', '00-50-56-AB-CD-EF', '0050.56ab.cdef', '005056ABCDEF'])(
  'accepts the MAC address %s',
  (mac) => expect(parseMac(mac)).toBe('00:50:56:ab:cd:ef'),
);

it.each(['01-00-5E-00-00-01', '0251.0000.0001', '000000000000', '00:50-56:ab:cd:ef', '00:50:56:ab:cd'])(
  'rejects the MAC address %s',
  (mac) => expect(parseMac(mac)).toBeUndefined(),
);

it('accepts ports as numbers and as text', () => {
  expect(parsePorts([22, '80', '8000-8099'])).toEqual(['22', '80', '8000-8099']);
  for (const port of [0, 65_536, 22.5, -22, true]) expect(parsePorts([port])).toBeUndefined();
});

it('accepts one number or a list with spaces as the ports and VLANs of a project', () => {
  const spec = ProjectSpecSchema.parse({ publishedPorts: 443, vlans: '10, 20-29' });
  expect(spec).toMatchObject({ publishedPorts: '443', vlans: '10,20-29' });
  expect(ProjectSpecSchema.safeParse({ publishedPorts: '44 3' }).success).toBe(false);
});

it('accepts a single address as an allowed source', () => {
  const published = { port: 8_080, allowedSources: ['192.0.2.7'] };
  const spec = LoadBalancerSpecSchema.parse({ port: 80, selector: 'app=web', published });
  expect(spec.published?.allowedSources).toEqual(['192.0.2.7/32']);
});

it('ignores the case of protocols, checksums and units', () => {
  const forwards = [{ protocol: 'UDP', hostPort: 5_353, guestPort: 53 }];
  expect(NicRequestSchema.parse({ network: 'lan', forwards }).forwards[0]?.protocol).toBe('udp');
  expect(parseSecurityRule('TCP:22 from any', 'inbound').protocol).toBe('tcp');
  expect(Sha256Schema.parse('AB'.repeat(32))).toBe('ab'.repeat(32));
  expect(VmRequestSpecSchema.parse({ memory: '2g', diskSize: '20gib' })).toMatchObject({
    memory: '2GiB',
    diskSize: '20GiB',
  });
});
