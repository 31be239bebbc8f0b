import { describe, expect, it } from 'vitest';
import { buildCpuOption, findCpuLevels } from './cpu';

const KVM = { accel: 'kvm', version: '7.2.22' } as const;
const V2 = 'fpu cx16 lahf_lm popcnt pni sse4_1 sse4_2 ssse3 aes pclmulqdq';
const V3 = `${V2} avx avx2 bmi1 bmi2 f16c fma abm movbe xsave xsaveopt`;

describe('CPU models', () => {
  it.each([
    ['fpu cx16', 'x86-64-v1'],
    [`${V2} avx xsave`, 'x86-64-v2'],
    [`${V3} avx512f`, 'x86-64-v3'],
    [`${V3} avx512f avx512bw avx512cd avx512dq avx512vl`, 'x86-64-v4'],
  ])('with KVM, a host with the flags "%s" supports up to %s', (flags, level) => {
    expect(findCpuLevels(KVM, `processor\t: 0\nflags\t\t: ${flags}\nvmx flags\t: avx2\n`).at(-1)).toBe(level);
  });

  it('without KVM, depend on the QEMU version', () => {
    expect(findCpuLevels({ accel: 'tcg', version: '7.2.22' }, '').at(-1)).toBe('x86-64-v3');
    expect(findCpuLevels({ accel: 'tcg', version: '6.2.0' }, '').at(-1)).toBe('x86-64-v2');
  });

  it('include Hyper-V enlightenments only for the Windows profile with KVM', () => {
    expect(buildCpuOption({ profile: 'windows' }, 'kvm')).toMatch(/^host,hv-relaxed=on,/);
    expect(buildCpuOption({ profile: 'windows' }, 'tcg')).toBe('max');
    expect(buildCpuOption({ profile: 'emulated' }, 'kvm')).toBe('host');
  });
});
