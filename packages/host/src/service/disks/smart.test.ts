import { describe, expect, it } from 'vitest';
import { createSmartReader, parseSmart } from './smart';

const PASSED = { smart_status: { passed: true } };
/** A row has the number, the name, the normalized value and the raw value, such as "5 Reallocated_Sector_Ct 100 0". */
const toAttribute = (row: string, more: object = {}) => {
  const [id, name, value, raw] = row.split(' ');
  return { id: Number(id), name, value: Number(value), raw: { value: Number(raw), string: raw }, ...more };
};
const ata = (rows: string, fields: object = {}, attributeFields: object = {}) => ({
  ...PASSED,
  ata_smart_attributes: { table: rows.split(', ').map((row) => toAttribute(row, attributeFields)) },
  ...fields,
});
const failedNow = (row: string, prefailure: boolean) => ata(row, {}, { when_failed: 'now', flags: { prefailure } });
const statistic = (value: number) => ({
  ata_device_statistics: { pages: [{}, { table: [{ name: 'Percentage Used Endurance Indicator', value }] }] },
});
const nvme = (log: object) => ({ ...PASSED, nvme_smart_health_information_log: log });
const sas = (errors: number) => ({
  ...PASSED,
  scsi_transport_protocol: { name: 'SAS (SPL-4)' },
  scsi_grown_defect_list: 4,
  scsi_error_counter_log: { read: { total_uncorrected_errors: 0 }, verify: { total_uncorrected_errors: errors } },
});

describe('the wear of an SSD', () => {
  const phison = { model_family: 'Phison Driven SSDs' };
  const unlisted = { in_smartctl_database: false };

  it.each<[number | null, string, object?]>([
    [99, '177 Wear_Leveling_Count 1 3100'],
    [78, '233 Media_Wearout_Indicator 22 0'],
    [85, '202 Percent_Lifetime_Remain 15 85'],
    [0, '202 Percent_Lifetime_Remain 100 0'],
    [112, '202 Perc_Rated_Life_Used 0 112'],
    [30, '245 Percent_Life_Remaining 70 70'],
    [6, '177 Wear_Range_Delta 0 3, 231 SSD_Life_Left 94 0'],
    [40, '169 Remaining_Lifetime_Perc 100 60, 177 Wear_Leveling_Count 100 12'],
    [3, '231 SSD_Life_Left 3 97', phison],
    [100, '231 SSD_Life_Left 100 0', phison],
    [2, '230 Media_Wearout_Indicator 2 0x021102000211'],
    [61, '230 Media_Wearout_Indicator 100 0x3d051e003d05'],
    [7, '230 Perc_Write/Erase_Count 100 0x071003000710'],
    [12, '202 Percent_Lifetime_Remain 80 20', statistic(12)],
    [45, '177 Wear_Leveling_Count 55 900', statistic(0)],
    [0, '9 Power_On_Hours 100 3', statistic(0)],
    [35, '233 Media_Wearout_Indicator 65 0', unlisted],
    [null, '177 Wear_Leveling_Count 0 2, 233 Media_Wearout_Indicator 100 51000', unlisted],
    [null, '173 Wear_Leveling_Count 188 5000'],
    [null, '226 Workld_Media_Wear_Indic 100 900, 202 Data_Address_Mark_Errs 5 0'],
  ])('is %s for %s', (wear, rows, fields) => expect(parseSmart(ata(rows, fields)).wearPercent).toBe(wear));

  it('comes from the standard indicators of SAS and NVMe', () => {
    expect(parseSmart({ ...PASSED, scsi_percentage_used_endurance_indicator: 17 }).wearPercent).toBe(17);
    expect(parseSmart(nvme({ percentage_used: 0 })).wearPercent).toBe(0);
  });
});

describe('the SMART status', () => {
  it.each([
    ['failing', 'a failed assessment', { smart_status: { passed: false } }],
    ['failing', 'a failed prefailure attribute', failedNow('5 Reallocated_Sector_Ct 2 900', true)],
    ['warning', 'a failed usage attribute', failedNow('184 End-to-End_Error 90 10', false)],
    ['passed', 'a warm disk', failedNow('190 Airflow_Temperature_Cel 40 60', false)],
    ['passed', 'a few reallocated sectors', ata('5 Reallocated_Sector_Ct 100 3')],
    ['warning', 'pending sectors', ata('197 Current_Pending_Sector 100 8')],
    ['passed', 'other uses of their numbers', ata('197 Current_Pending_ECC_Cnt 100 1, 198 Host_Reads_GiB 100 812')],
    ['warning', 'uncorrectable reads', ata('187 Reported_Uncorrect 98 2')],
    ['warning', 'a worn SATA disk', ata('177 Wear_Leveling_Count 1 3100')],
    ['warning', 'a failed self-test', { ...sas(0), smartctl: { exit_status: 128 } }],
    ['passed', 'an unsupported log', { ...sas(0), smartctl: { exit_status: 4 } }],
    ['warning', 'uncorrected errors of a SAS disk', sas(3)],
    ['warning', 'a worn NVMe disk', nvme({ percentage_used: 90, media_errors: 0 })],
    ['warning', 'media errors', nvme({ percentage_used: 2, media_errors: 1 })],
    ['passed', 'a used NVMe disk', nvme({ percentage_used: 89, media_errors: 0 })],
    ['unknown', 'the volume of a RAID controller', { ...PASSED, temperature: { current: 0 } }],
    ['unknown', 'a volume with a temperature', { ...PASSED, temperature: { current: 31 } }],
    ['unknown', 'a volume with counters', { ...sas(0), scsi_transport_protocol: { name: 'Fibre channel (FCP-2)' } }],
    ['unknown', 'a volume with a SAS port', { ...PASSED, scsi_transport_protocol: { name: 'SAS (SPL-3)' } }],
    ['unknown', 'a SATA boot mirror', ata('194 Temperature_Celsius 100 30', { model_name: 'M.2 Mirror VD' })],
    ['unknown', 'an NVMe boot mirror', { ...nvme({ percentage_used: 0 }), model_name: 'Dell BOSS-N1' }],
    ['failing', 'a volume that admits a failure', { smart_status: { passed: false }, model_name: 'RAID 5' }],
    ['failing', 'a critical warning of NVMe', { ...nvme({ critical_warning: 8 }), smart_status: { passed: false } }],
    ['warning', 'another name for media errors', ata('187 ECC_Uncorr_Error_Count 100 6')],
    ['unknown', 'a bridge without an assessment', ata('9 Power_On_Hours 99 10', { smart_status: undefined })],
    ['warning', 'problems behind that bridge', ata('198 Offline_Uncorrectable 99 4', { smart_status: undefined })],
    ['unknown', 'a disk that cannot be opened', { smartctl: { exit_status: 2 } }],
    ['unknown', 'another format', { ...sas(0), ata_smart_attributes: 'none' }],
  ])('is %s for %s', (status, _, output) => expect(parseSmart(output).status).toBe(status));

  const printed = (output: object) => ({ code: 0, stdout: JSON.stringify(output), stderr: '' });
  const inMode = (mode: string) =>
    printed({ smartctl: { messages: [{ string: `Device is in ${mode} mode, exit(2)` }] } });

  it.each([
    ['unknown', 'cannot be read', sas(0), { code: 2, stdout: 'no JSON', stderr: '' }],
    ['unknown', 'has lost smartctl', sas(0), undefined],
    ['passed', 'has spun down', sas(0), inMode('STANDBY')],
    ['unknown', 'does not respond', sas(0), inMode('SLEEP')],
    ['warning', 'had problems and cannot be read', sas(1), undefined],
    ['passed', 'no longer has problems', sas(1), printed(sas(0))],
  ])('becomes %s for a disk that %s', async (status, _, first, second) => {
    const results = [printed(first), second];
    const read = createSmartReader(async () => results.shift() ?? Promise.reject(new Error('cannot run smartctl')));
    const disk = { id: 'A', kname: '/dev/sda' };
    await read(disk);
    expect((await read(disk, 0)).status).toBe(status);
  });
});
