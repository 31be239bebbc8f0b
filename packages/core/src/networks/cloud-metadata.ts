/**
 * The cloud metadata endpoints outside the link-local range: Alibaba Cloud, Azure and Oracle Cloud. Metadata services
 * can expose the host's credentials, so the address guard blocks them.
 */
export const CLOUD_METADATA_ADDRESSES: readonly string[] = ['100.100.100.200', '168.63.129.16', '192.0.0.192'];
