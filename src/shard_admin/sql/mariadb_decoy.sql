-- Lets the server {decoy} lead to information_schema on the node of {server}. Nobody can write there.
FOR s IN (SELECT * FROM mysql.servers WHERE Server_name = '{server}') DO
    EXECUTE IMMEDIATE CONCAT('ALTER SERVER {decoy} OPTIONS (DATABASE ''information_schema'', PORT ', s.Port,
        ', HOST ', QUOTE(s.Host), ', SOCKET ', QUOTE(s.Socket), ', USER ', QUOTE(s.Username), ', PASSWORD ', QUOTE(s.Password), ')');
END FOR
