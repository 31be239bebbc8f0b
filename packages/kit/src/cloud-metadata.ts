/** Where clouds tell a host its credentials, outside of the link-local block: Alibaba, Azure, Oracle. */
export const CLOUD_METADATA_ADDRESSES: readonly string[] = ['100.100.100.200', '168.63.129.16', '192.0.0.192'];
