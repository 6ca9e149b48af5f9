store_sources = files('object_store.c', 'object_store_dir.c', 's3_credentials.c', 's3_credentials_fetch.c', 's3_credentials_profile.c', 's3_credentials_read.c', 's3_credentials_sts.c', 's3_get.c', 's3_judge.c', 's3_list.c',
  's3_put.c', 's3_redirect.c', 's3_request.c', 's3_send.c', 's3_store.c', 's3_xml.c')
