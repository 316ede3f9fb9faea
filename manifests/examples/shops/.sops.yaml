creation_rules:
  - path_regex: sites/north/
    age: age1xn5gn424ewarfes38l88z40wntlyuwx9gm6yesc0jdryyqvyrdfqzvysmx
  - path_regex: sites/south/
    age: age128jdec0kefnphz7jtnlz0e7a09gefpp4p0rvlyjkasaxw2msdcpqv8muyp
  - path_regex: sites/harbour/
    age: age10dap8hnn0uqs8zyfyz5h9wuqkqxwgs4wt0aszvur5jwg3gkzxd7qcllczh
